"""The error for invalid arguments."""

import re
from collections.abc import Awaitable, Iterable
from typing import TypeVar

import pulumi
import pulumi.runtime.settings

from .program import current_program

_T = TypeVar("_T")
_HIDDEN = "[secret]"


class SettingsError(pulumi.RunError):
    """An invalid setting or argument. Pulumi prints the message without a stack trace."""


class _ErrorAlreadyReported(pulumi.RunError):
    """Stands in for a class that older versions of Pulumi's SDK lack. Nothing raises it."""


# The launcher of Pulumi 3.279 and later looks this class up whenever a program fails. If the class is missing, the
# launcher crashes instead of logging the program's error.
vars(pulumi.runtime.settings).setdefault("_ErrorAlreadyReported", _ErrorAlreadyReported)


async def log_refusal(check: Awaitable[_T]) -> _T:
    """Awaits a check, and logs its error before raising it.

    An error in an Output cancels the running resource hooks, and the engine may then report only their cancellation.
    """
    try:
        return await check
    except SettingsError as error:
        if str(error) not in (logged := current_program().errors):
            logged.add(str(error))
            pulumi.log.error(str(error))
        raise


def warn_once(message: str) -> None:
    """Logs a warning, unless the program has already done so."""
    if message not in (logged := current_program().errors):
        logged.add(message)
        pulumi.log.warn(message)


def hide_secrets(message: str, secrets: Iterable[object]) -> str:
    """Removes the secrets from an error message, and the former value of a secret that has changed."""
    spellings = {text for secret in map(str, secrets) for text in (secret, repr(secret)[1:-1]) if text}
    for text in sorted(spellings, key=len, reverse=True):
        message = re.sub(rf"(?<!\w){re.escape(text)}(?!\w)", _HIDDEN, message)
    return re.sub(rf"from \S+(?= to \S*{re.escape(_HIDDEN)})", f"from {_HIDDEN}", message)
