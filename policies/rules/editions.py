"""Lets a stack's file say which checks it was written for, so that a later check cannot fail a stack that passed."""

from ..resources import Stack
from ..rule import Setting, Violations, rule

CURRENT_EDITION = 6


@rule(
    remedy=f'To enforce it, add "enforce-edition": {{"edition": {CURRENT_EDITION}}} to policies/<stack>.json',
    edition=Setting(1, "the latest edition whose checks can fail the preview"),
)
def enforce_edition(stack: Stack, edition: int) -> Violations:
    """The stack meets the checks of its file's edition. Later checks only print advisories."""
    # The analyzer applies the setting to the reports of all other rules.
    yield from ()
