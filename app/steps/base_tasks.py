"""The base classes of the application's tasks, which connect them to the retry queues and the leases."""

from typing import Any, NoReturn

from celery import Celery, Signature, Task
from celery.exceptions import Ignore, Reject

from app import clients, topology
from app.messaging.failures import Postponed
from app.messaging.routes import find_route, fit_countdown
from app.messaging.unsupported import Unsupported
from app.state.record import STEP_OF_QUEUE
from app.steps.running import ScanStep, Work, run_step

_DELIVERY_OPTIONS = frozenset(("queue", "exchange", "routing_key", "priority", "redelivered"))


class BaseTask(Task):
    """The default base of ``@app.task``. Its retries wait in the broker, so they occupy no worker."""

    Request = "app.worker.request:SettlingRequest"

    @property
    def route(self) -> topology.Task:
        return find_route(self.name)

    @property
    def max_retries(self) -> int:
        return len(self.route.ladder)

    @property
    def next_retry_delay(self) -> float:
        """The seconds before the next retry, from the task's ladder. Further retries repeat its last delay."""
        reached = self.route.ladder[: self.request.retries + 1]
        return reached[-1].delay.total_seconds() if reached else 0

    default_retry_delay = next_retry_delay

    def retry(self, *args: Any, **options: Any) -> Any:
        """Retries as Celery does, but raises the original error if the retry cannot be published.

        Celery would dead-letter the message even if the worker is only shutting down, and hide the error from Sentry.
        """
        try:
            return super().retry(*args, **options)
        except Reject as rejection:
            if isinstance(rejection.reason, Exception):
                raise rejection.reason from None
            raise

    def defer(self, reason: Postponed) -> NoReturn:
        """Runs the task again later, like ``retry``, but without using up a retry. ``apply()`` does not repeat it."""
        if self.request.called_directly:
            raise reason
        if not self.request.is_eager:
            self.signature_from_request(countdown=reason.seconds).apply_async()
        # Celery formats the tracebacks of all causes and discards the text. That is a quarter of the cost of a wait.
        reason.__cause__ = reason.__context__ = None
        raise Ignore from reason.with_traceback(None)

    def signature_from_request(self, *args: Any, **options: Any) -> Signature:
        """Returns a signature that repeats this call. It omits the route by which the message happened to arrive."""
        if options.get("countdown") is not None:
            options["countdown"] = fit_countdown(self.route, options["countdown"])
        signature = super().signature_from_request(*args, **options)
        for option in _DELIVERY_OPTIONS - options.keys():
            signature.options.pop(option, None)
        return signature

    def count_as_repeated(self) -> None:
        """Tells metrics and logs that this call has changed nothing."""
        self.request.is_repeated = True


class StepTask(BaseTask):
    """The base of a scan's steps."""

    needs_photo = False
    """Whether the step's input includes the photo."""

    @classmethod
    def on_bound(cls, app: Celery) -> None:
        if find_route(cls.name) not in topology.SCAN_TASKS:
            raise Unsupported(f"The step {cls.name} has no queue. Add it to SCAN_TASKS in app/topology.py.")

    def run_once(self, work: Work, scan_id: str) -> dict[str, Any]:
        """Calls ``work`` under the step's lease, unless its output is already stored. Returns that output.

        Raises ``TemporaryFailure`` if the task should retry. If no retry is left, it fails the scan instead.
        """
        step = ScanStep(
            name=STEP_OF_QUEUE[self.route.queue], work=work, needs_photo=self.needs_photo, max_retries=self.max_retries
        )
        may_retry = self.max_retries is None or self.request.retries < self.max_retries
        try:
            stored = run_step(step, clients.step_store(), scan_id, may_retry=may_retry)
        except Postponed as reason:
            self.defer(reason)
        if not stored.is_new:
            self.count_as_repeated()
        if step.is_last and (delivery := self.request.get("step_delivery")):
            delivery.has_completed_scan = True
        return stored.output
