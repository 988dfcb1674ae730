"""The application's Celery tasks. app/topology.py declares their queues, retry delays and workers.

docs/how-to/add-a-step.md shows how to add one.
"""

from typing import Any

from celery import Signature, chain
from celery.exceptions import Ignore

from app import clients, topology
from app.celery import app
from app.messaging.failures import Postponed, TemporaryFailure
from app.steps.base_tasks import BaseTask, StepTask
from app.steps.chain import classify_photo, look_up_rule, write_answer


@app.task(name="scan.vision", base=StepTask, bind=True, needs_photo=True)
def vision_scan(self: StepTask, scan_id: str) -> str:
    """Classifies the photo."""
    try:
        self.run_once(classify_photo, scan_id)
    except TemporaryFailure as exc:
        raise self.retry(exc=exc, countdown=self.next_retry_delay) from exc
    return scan_id


@app.task(name="scan.rule", base=StepTask, bind=True)
def rule_match(self: StepTask, scan_id: str) -> str:
    """Finds the disposal rule for the item."""
    try:
        self.run_once(look_up_rule, scan_id)
    except TemporaryFailure as exc:
        raise self.retry(exc=exc, countdown=self.next_retry_delay) from exc
    return scan_id


@app.task(name="scan.answer", base=StepTask, bind=True)
def answer_gen(self: StepTask, scan_id: str) -> dict[str, Any]:
    """Completes the scan. Returns all that the reward needs, because the scan's record may expire before that runs."""
    try:
        return self.run_once(write_answer, scan_id)
    except TemporaryFailure as exc:
        raise self.retry(exc=exc, countdown=self.next_retry_delay) from exc


@app.task(name="scan.reward", bind=True)
def reward_grant(self: BaseTask, completed_scan: dict[str, Any]) -> None:
    """Asks Character whether the scan earns a reward."""
    try:
        has_changed = clients.rewards().run(completed_scan)
    except TemporaryFailure as exc:
        raise self.retry(exc=exc, countdown=self.next_retry_delay) from exc
    if not has_changed:
        self.count_as_repeated()


@app.task(name="scan.webhook", bind=True)
def webhook_send(self: BaseTask, webhook: dict[str, str]) -> None:
    """Sends a scan's final status to its callback URL."""
    try:
        is_sent = clients.webhook_sender().run(webhook)
    except TemporaryFailure as exc:
        raise self.retry(exc=exc, countdown=self.next_retry_delay) from exc
    except Postponed as exc:
        raise self.defer(exc) from exc
    if not is_sent:
        raise Ignore("its user was erased")


@app.task(name="deadletters.replay")
def dead_letter_replay(*_: object) -> None:
    """Replays the dead letters of rewards. It needs no retry, because celery-beat sends it every few minutes."""
    clients.replayer().run()


def scan_chain(scan_id: str) -> Signature:
    """Returns ``vision_scan.s(scan_id) | rule_match.s() | answer_gen.s() | reward_grant.s()``, with any added steps."""
    # Each link carries its route, so that a worker can forward a step that a newer release has added.
    first, *others = (
        app.signature(task.name, exchange=task.exchange, routing_key=task.queue) for task in topology.CHAIN
    )
    # The first task's ID becomes every task's root ID, by which a damaged message still names its scan.
    return chain(first.clone([scan_id], task_id=scan_id), *others)
