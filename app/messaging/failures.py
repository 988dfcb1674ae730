"""The expected ways in which a task's work can fail. Their messages are logged, so they must not quote user data."""


class TemporaryFailure(Exception):
    """Another attempt may succeed."""


class PermanentFailure(Exception):
    """No attempt can succeed, so the task's message becomes a dead letter."""


class ScanFailed(PermanentFailure):
    """This attempt has marked its scan as failed."""


class Postponed(Exception):
    """The work cannot start for at least ``seconds``. This does not count as an attempt."""

    outcome = "stepped_back"
    """The name in metrics and spans."""

    def __init__(self, reason: str, seconds: float = 1) -> None:
        super().__init__(reason)
        self.seconds = seconds


class Waiting(Postponed):
    """The step waits for the model."""

    outcome = "told_to_wait"


class ReceiverBusy(Postponed):
    """A webhook's user or receiver already uses its share of the worker's slots."""

    outcome = "waited_for_slot"
