"""Sends scans at a steady rate. It runs as a separate process, so that faults and measurements do not delay it.

``python -m lab.chaos.clients URL --rate 5 --users chaos-1 --output FILE`` posts one photo for each of the users
chaos-1-0, chaos-1-1 and so on, until its standard input closes. It follows each accepted scan and writes one JSON line
per ``Scan``. Times are seconds on the monotonic clock. POSTs are not retried.

It uses aiohttp, because with hundreds of open scans httpx needs more CPU than the gateway and the API together.
"""

import argparse
import asyncio
import json
import sys
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import asdict, dataclass
from http import HTTPStatus
from pathlib import Path

import aiohttp

from app.gateway.replies import MEDIA_TYPE
from eco2._base.paths import read_environment
from lab.chaos.balancer import Balancer
from lab.clients.apis import Json
from lab.clients.shell import Shell

PHOTO = Path(__file__).parents[2] / "examples" / "photos" / "can.jpg"
"""This photo earns its user a character."""
POST_TIMEOUT_SECONDS = 10.0
POLL_SECONDS = 1.0
SCAN_TIMEOUT_SECONDS = 240.0
"""How long a scan is followed after its POST."""
ENDS = ("completed", "failed")
REFUSED = 0
"""The status recorded for a POST that got no response."""

Url = Callable[[], str]
"""Returns the base URL for the next request."""


@dataclass
class Scan:
    """One scan as its client saw it."""

    posted: float
    status: int = REFUSED
    fault: str = ""
    """Why it was not accepted: the status with the problem's code and cause, or the client's error."""
    accepted: float = 0.0
    task_id: str = ""
    ended: float = 0.0
    state: str = ""
    refused: float = 0.0


def failure_reason(status: int, problem: Json) -> str:
    code = str(problem.get("type", "without a problem document")).rpartition(":")[2]
    return f"{status} {code}" + (f" ({problem['cause']})" if "cause" in problem else "")


async def submit_scan(http: aiohttp.ClientSession, url: Url, user: str, photo: bytes) -> Scan:
    scan = Scan(posted=time.monotonic())
    form = aiohttp.FormData()
    form.add_field("image", photo, filename="photo.jpg")
    try:
        async with http.post(f"{url()}/classify/async", data=form, headers={"X-User-ID": user}) as answer:
            if answer.status == HTTPStatus.ACCEPTED:
                scan.task_id = str((await answer.json())["task_id"])
            else:
                scan.fault = failure_reason(
                    answer.status, await answer.json() if answer.content_type == MEDIA_TYPE else {}
                )
            scan.status = answer.status
    except (aiohttp.ClientError, TimeoutError) as error:
        scan.fault = f"no answer ({type(error).__name__})"
    if scan.task_id:
        scan.accepted = time.monotonic()
    else:
        scan.refused = time.monotonic()
    return scan


async def poll_scan(http: aiohttp.ClientSession, url: Url, scan: Scan) -> None:
    """Poll the scan's status until it ends, ignoring failed requests."""
    while time.monotonic() < scan.accepted + SCAN_TIMEOUT_SECONDS:
        await asyncio.sleep(POLL_SECONDS)
        try:
            async with http.get(f"{url()}/task/{scan.task_id}/status") as answer:
                body = await answer.read()
        except (aiohttp.ClientError, TimeoutError):
            continue
        scan.state = str(json.loads(body)["status"]) if answer.status == HTTPStatus.OK else scan.state
        if scan.state in ENDS:
            scan.ended = time.monotonic()
            return


async def run_scan(http: aiohttp.ClientSession, url: Url, user: str, photo: bytes) -> Scan:
    scan = await submit_scan(http, url, user, photo)
    if scan.task_id:
        await poll_scan(http, url, scan)
    return scan


async def ticks_at_rate(per_second: float, until: asyncio.Event) -> AsyncIterator[int]:
    """Yield 0, 1, 2 and so on at a fixed rate, however long the previous request takes."""
    started = time.monotonic()
    position = 0
    while not until.is_set():
        yield position
        position += 1
        await asyncio.sleep(max(0.0, started + position / per_second - time.monotonic()))


async def run_scans(url: Url, per_second: float, users: str) -> list[Scan]:
    photo = PHOTO.read_bytes()
    finished = asyncio.Event()
    timeout = aiohttp.ClientTimeout(POST_TIMEOUT_SECONDS, ceil_threshold=POST_TIMEOUT_SECONDS + 1)
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0), timeout=timeout) as http:
        (await http.get(f"{url()}/livez")).release()  # Warm up: the first request is slower than the others.
        sys.stdout.write("begun\n")
        sys.stdout.flush()
        asyncio.get_running_loop().run_in_executor(None, sys.stdin.read).add_done_callback(lambda _: finished.set())
        async with asyncio.TaskGroup() as group:
            scans = [
                group.create_task(run_scan(http, url, f"{users}-{n}", photo))
                async for n in ticks_at_rate(per_second, finished)
            ]
    return [scan.result() for scan in scans]


async def run_balanced(per_second: float, users: str) -> list[Scan]:
    shell = Shell(read_environment())
    balancer = Balancer(lambda: [pod["status"]["podIP"] for pod in shell.ready_pods("scan", "gateway")])
    async with asyncio.TaskGroup() as group:
        checks = group.create_task(balancer.run())
        scans = await run_scans(balancer.next_healthy_url, per_second, users)
        checks.cancel()
    return scans


def main() -> None:
    parser = argparse.ArgumentParser(description="Send scans at a steady rate until standard input closes.")
    parser.add_argument("url", nargs="?", help="the API's URL (default: the lab's gateway pods, in turn)")
    parser.add_argument("--rate", type=float, default=5.0, help="scans per second (default: 5)")
    parser.add_argument("--users", required=True, help="prefix of the user names")
    parser.add_argument("--output", type=Path, required=True, help="output file, with one JSON line per scan")
    arguments = parser.parse_args()
    url = arguments.url
    load = (arguments.rate, arguments.users)
    scans = asyncio.run(run_scans(lambda: url.rstrip("/"), *load) if url else run_balanced(*load))
    arguments.output.write_text("".join(json.dumps(asdict(scan)) + "\n" for scan in scans))


if __name__ == "__main__":
    main()
