"""Submits scans whose image URLs request faults at exact points (see fault_hooks.py)."""

from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import urlencode

import redis

from tests.common.clients import Scans, wait_for
from tests.containers.support.fault_hooks import Action

CAN = "https://photos.example.com/can.jpg"


def fault_url(point: str, action: Action, times: int = 1) -> str:
    """Returns an image URL that injects a fault the first ``times`` times that its scan reaches ``point``."""
    return f"{CAN}?{urlencode({'fault': point, 'action': action, 'times': times})}"


@dataclass(frozen=True)
class Faults:
    """Tracks injected faults and resumes paused scans."""

    scans: Scans
    state: redis.Redis

    def times_seen(self, task_id: str, point: str) -> int:
        """Returns how often a scan reached its fault point."""
        return int(self.state.get(f"fault-seen:{task_id}:{point}") or 0)

    def pause_at(self, *points: str) -> list[str]:
        """Submits a scan for each point, and waits until all are paused there."""
        tasks = {point: self.scans.submit_url(fault_url(point, Action.PAUSE)) for point in points}
        for point, task_id in tasks.items():
            wait_for(point, lambda task=task_id, point=point: self.times_seen(task, point))
        return list(tasks.values())

    def resume(self, task_ids: Iterable[str]) -> None:
        for task_id in task_ids:
            self.state.set(f"fault-go:{task_id}", 1, ex=600)
