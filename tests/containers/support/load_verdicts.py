"""Compares the findings of `eco2 check` on a definitions file with what the broker's loader did."""

import json
from pathlib import Path

from eco2._cli.check.inputs import check_inputs
from eco2._routing.causes import Cause
from eco2._routing.definitions_file import SERVER_NAMED
from eco2._routing.load_checks import NO_BOOT, REFUSED
from eco2._routing.objects import Binding, Problem
from eco2._routing.series import Series
from tests.containers.support.definitions_loader import PLUGINS, Outcome
from tests.containers.support.random_definitions import SECRET

_REFUSALS = (
    *(Cause.INVALID_QUEUE, Cause.INVALID_EXCHANGE, Cause.INVALID_ARGUMENT, Cause.INVALID_BINDING),
    *(Cause.INVALID_POLICY, Cause.DEPRECATED_FEATURE, Cause.QUEUE_MIRRORING),
)
_WITHOUT_CLAIM = (Cause.INVALID_FIELD, Cause.MISSING_FIELD, Cause.NOT_CHECKED)
"""These may name a fault without saying what the loader does with it."""
_ONLY_FOR_CLIENTS = ("the default exchange cannot be bound", "alternate-exchange must be a string")
"""The loader stores these, where they have no effect."""
_SKIPS = ("import skips names", "does not create all")


class Verdict:
    def __init__(self, content: bytes, file: Path, series: Series) -> None:
        file.write_bytes(content)
        results = check_inputs([str(file)], [], series)
        self._content = content
        self.errors = [error.message for error in results.errors]
        self.problems = results.problems
        self.claims = list(filter(_claims_refusal, self.problems))

    def find_disagreement(self, outcome: Outcome) -> str:
        """An entry that the loader skips counts as refused. Unreadable input fails the command, and claims nothing."""
        texts = [*self.errors, *(f"{problem.name}: {problem.text}" for problem in self.problems)]
        if SECRET in repr(texts):
            return "the output contains a password"
        refusal = outcome.error or self._find_skipped_queue(outcome)
        is_doubted = any(problem.cause in _WITHOUT_CLAIM for problem in self.problems)
        if refusal and not (self.claims or self.errors or is_doubted):
            return f"no finding, although the broker says {refusal}"
        return f"the broker loads it, although {self.claims[0].text}" if self.claims and not refusal else ""

    def _find_skipped_queue(self, outcome: Outcome) -> str:
        names = {queue["name"] for queue in json.loads(self._content).get("queues", ()) if not self.errors}
        skipped = [name for name in names - set(outcome.queues) if not name.startswith(SERVER_NAMED)]
        return f"nothing, but skips the queue {skipped[0]}" if skipped else ""


def _claims_refusal(problem: Problem) -> bool:
    if problem.text.endswith(_ONLY_FOR_CLIENTS):
        return isinstance(problem.subject, Binding) and problem.subject.to_queue and not problem.subject.destination
    if problem.cause is Cause.MISSING_PLUGIN:
        return f"rabbitmq_{problem.root}" not in PLUGINS
    if problem.cause in (Cause.MISSING_EXCHANGE, Cause.MISSING_QUEUE) and isinstance(problem.subject, Binding):
        return True
    return problem.cause in _REFUSALS or any(words in problem.text for words in (REFUSED, NO_BOOT, *_SKIPS))
