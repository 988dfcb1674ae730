"""Runs clients that each keep one event stream open, in a separate process.

    python -m tests.bench.streams_client HOST FILE --events 60000 --seconds 60

FILE has one task ID per line. The program prints `open` once every stream has received its first event. It then
listens until `--events` more events with an `at` field have arrived, or for `--seconds`. Finally, it prints their
latencies in seconds as a JSON array.
"""

import argparse
import asyncio
import json
import sys
import time
from pathlib import Path

OPENING_AT_A_TIME = 50
FIRST_SECONDS = 30


class Stream:
    """One client's stream, on its own connection."""

    def __init__(self, host: str, task_id: str, delays: list[float]) -> None:
        self._host = host
        self._task_id = task_id
        self._delays = delays

    async def open(self) -> None:
        """Opens the stream and waits for its first event."""
        reader, writer = await asyncio.open_connection(self._host, 80)
        head = f"GET /task/{self._task_id}/events HTTP/1.1\r\nHost: {self._host}\r\nAccept: text/event-stream\r\n\r\n"
        writer.write(head.encode())
        self._reader = reader
        self._writer = writer
        while not (await asyncio.wait_for(reader.readline(), FIRST_SECONDS)).startswith(b"data:"):
            assert not reader.at_eof(), f"the stream of {self._task_id} has ended"

    async def listen(self) -> None:
        while line := await self._reader.readline():
            if line.startswith(b"data:") and (sent_at := json.loads(line[5:]).get("at")):
                self._delays.append(time.time() - sent_at)


async def run(host: str, task_ids: list[str], events: int, seconds: float) -> list[float]:
    delays: list[float] = []
    streams = [Stream(host, task_id, delays) for task_id in task_ids]
    gate = asyncio.Semaphore(OPENING_AT_A_TIME)

    async def opened(stream: Stream) -> None:
        async with gate:
            await stream.open()

    await asyncio.gather(*(opened(stream) for stream in streams))
    sys.stdout.write("open\n")
    sys.stdout.flush()
    listening = [asyncio.create_task(stream.listen()) for stream in streams]
    give_up = time.monotonic() + seconds
    while len(delays) < events and time.monotonic() < give_up:
        await asyncio.sleep(0.5)
    for task in listening:
        task.cancel()
    return delays


def main() -> None:
    parser = argparse.ArgumentParser(description="Event streams that are kept open.")
    parser.add_argument("host")
    parser.add_argument("tasks", type=Path)
    parser.add_argument("--events", type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True)
    arguments = parser.parse_args()
    task_ids = arguments.tasks.read_text().split()
    sys.stdout.write(json.dumps(asyncio.run(run(arguments.host, task_ids, arguments.events, arguments.seconds))) + "\n")


if __name__ == "__main__":
    main()
