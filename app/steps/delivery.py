"""The rule that keeps a scan from being left unfinished:

    A step's message is acknowledged only if its scan has ended, or another message carries the scan on.

The worker dead-letters any other message that Celery would acknowledge, and the API then fails the scan
(app/api/dead_letters.py). Only a message that this delivery has published counts as another message. A lease proves
nothing, because Redis can lose writes.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from app import topology


@dataclass
class StepDelivery:
    """What one delivery of a step's message has done for its scan. Tasks find it in ``request.step_delivery``."""

    scan_id: str
    has_completed_scan: bool = False
    is_carried_on: bool = False

    def record_publish(self, chain: Iterable[topology.Task], args: Sequence[object] | None) -> None:
        """Records a message that the broker has confirmed. ``chain`` is its task and those that follow it."""
        # The exchange also identifies a step that only a newer release has.
        if self.scan_id in (args or ()) and any(task.exchange == topology.SCAN.name for task in chain):
            self.is_carried_on = True

    def may_acknowledge(self, has_ended: Callable[[str], bool]) -> bool:
        """Applies the rule. A step that succeeds, retries or defers needs no call to ``has_ended``, which may raise."""
        return self.is_carried_on or self.has_completed_scan or has_ended(self.scan_id)
