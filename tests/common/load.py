"""A small open-loop load of scans for tests and benchmarks: each scan starts on schedule, regardless of the others.

Requests are not retried, so the responses that clients got during a fault can be inspected afterwards.
"""

import asyncio
import threading
import time
import uuid
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self, TypeVar

import aiohttp
import httpx

from tests.common.clients import Json, ModelControl, Scans

T = TypeVar("T")
ENDS = ("completed", "failed")
_TIMEOUT_SECONDS = 90


async def at_rate(count: int, per_second: float, action: Callable[[int], Awaitable[T]]) -> list[T]:
    """Starts ``one(0)``, ``one(1)``, … ``count`` times at the given rate, and returns the results in order."""

    async def in_its_turn(position: int) -> T:
        await asyncio.sleep(position / per_second)
        return await action(position)

    return await asyncio.gather(*(in_its_turn(position) for position in range(count)))


def concurrent_client(base_url: str, user: str, timeout_seconds: float) -> aiohttp.ClientSession:
    """Returns a client for hundreds of concurrent requests.

    It uses aiohttp, because httpx searches all its connections on each request, which costs 20 times the CPU for 200
    concurrent scans.
    """
    timeout = aiohttp.ClientTimeout(timeout_seconds)
    return aiohttp.ClientSession(
        base_url, connector=aiohttp.TCPConnector(limit=0), timeout=timeout, headers={"X-User-ID": user}
    )


def percentile(values: Iterable[float], share: float) -> float:
    ordered = sorted(values)
    return ordered[max(0, round(len(ordered) * share) - 1)]


@dataclass(frozen=True)
class Post:
    """The outcome of one POST. If there was no response, ``answer`` is None and ``fault`` says why."""

    marker: str
    """A word in the scan's text, by which the model stand-in counts its calls."""
    at_seconds: float
    """The scheduled time, in seconds since the load started."""
    seconds: float
    answer: httpx.Response | None
    fault: str = ""

    @property
    def status(self) -> int:
        return self.answer.status_code if self.answer is not None else 0

    @property
    def task_id(self) -> str:
        assert self.status == 202
        assert self.answer is not None
        return str(self.answer.json()["task_id"])

    @property
    def has_retry_after(self) -> bool:
        """Whether the response is a problem document with status 429 or 503 and a Retry-After header."""
        return (
            self.answer is not None
            and self.status in (429, 503)
            and self.answer.headers["content-type"] == "application/problem+json"
            and self.answer.headers.get("retry-after", "").isdigit()
        )

    def __str__(self) -> str:
        detail = self.fault or (self.answer and self.answer.text[:200])
        return f"{self.status} after {self.seconds:.2f} s (at {self.at_seconds:.1f} s) {detail}"


@dataclass
class Load:
    """Posts scans at a fixed rate from a thread during the block.

    It posts image URLs if no photo is given. Leaving the block waits for the last POST's response, as ``wait`` does.
    ``end`` waits for the scans.
    """

    scans: Scans
    per_second: float
    seconds: float
    photo: Path | None = None
    posts: list[Post] = field(default_factory=list)
    """The POSTs that have finished so far."""

    def __enter__(self) -> Self:
        self._name = uuid.uuid4().hex[:12]
        self._picture = self.photo.read_bytes() if self.photo else None
        self._began = time.monotonic()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()), name="load")
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.wait()

    def wait(self) -> None:
        """Waits for the response to the last POST."""
        self._thread.join(self.seconds + _TIMEOUT_SECONDS)
        assert not self._thread.is_alive(), "timed out waiting for the response to a POST"

    @property
    def accepted(self) -> list[Post]:
        return [post for post in self.posts if post.status == 202]

    @property
    def refused(self) -> list[Post]:
        return [post for post in self.posts if post.status != 202]

    def end(self, timeout_seconds: float) -> dict[str, Json]:
        """Waits until all accepted scans end or the timeout expires, and returns their last status by task ID."""
        last: dict[str, Json] = {post.task_id: {"status": "never seen"} for post in self.accepted}
        deadline = time.monotonic() + timeout_seconds
        while waiting := [task for task, state in last.items() if state["status"] not in ENDS]:
            if time.monotonic() > deadline:
                break
            for task_id in waiting:
                with suppress(httpx.HTTPError):
                    response = self.scans.http.get(f"/task/{task_id}/status")
                    last[task_id] = response.json()
            time.sleep(0.5)
        return last

    def not_completed(self, timeout_seconds: float) -> dict[str, Json]:
        """Returns the accepted scans that have not completed within the timeout."""
        return {task: state for task, state in self.end(timeout_seconds).items() if state["status"] != "completed"}

    def model_calls(self, model: ModelControl) -> list[dict[str, int]]:
        """Returns the number of model calls for each accepted scan, by requested schema."""
        counted = model.read_counters()["counters"]["markers"]
        return [counted.get(post.marker, {}) for post in self.accepted]

    async def _run(self) -> None:
        count = int(self.per_second * self.seconds)
        async with concurrent_client(str(self.scans.http.base_url), "load", _TIMEOUT_SECONDS) as http:
            await at_rate(count, self.per_second, lambda position: self._post(http, position))

    async def _post(self, http: aiohttp.ClientSession, position: int) -> None:
        marker = f"marker-{self._name}-{position}"
        offset = position / self.per_second
        start = time.monotonic()
        try:
            async with http.post("/classify/async", **self._body(marker)) as response:
                content = await response.read()
        except (aiohttp.ClientError, TimeoutError) as error:
            self.posts.append(Post(marker, offset, time.monotonic() - start, None, repr(error)))
        else:
            answer = httpx.Response(response.status, headers=response.headers, content=content)
            self.posts.append(Post(marker, offset, time.monotonic() - start, answer))

    def _body(self, marker: str) -> dict[str, Any]:
        if self._picture is None:
            return {"json": {"image_url": "https://photos.example.com/can.jpg", "user_input": marker}}
        form = aiohttp.FormData({"user_input": marker})
        form.add_field("image", self._picture, filename="photo.jpg", content_type="image/jpeg")
        return {"data": form}
