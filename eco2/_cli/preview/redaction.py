"""Finds the secrets that a program or a stack's file has in plain text, so that the report does not repeat them."""

import json
import re
from collections.abc import Collection, Iterator, Mapping

from eco2._cli.preview.injected.eco2_offline.protocol import PLACEHOLDER
from policies.rules.secrets import NAMES

HIDDEN = "[secret]"

_SECRET_NAME = (
    r"(?:password|passwd|passphrase|(?<![a-z])(?:pass|pwd?)|(?<!tls)secret|token|credentials?|authorization|kubeconfig"
    r"|salt|(?:api|private|access|secret|signing|encryption|license|master|account)[_-]?key)"
)
_FIELD = re.compile(rf"(?i){_SECRET_NAME}s?$")
_VARIABLE = re.compile(r"(?i)(?:^|_)(?:KEYS?|DSN|AUTH|WEBHOOK(?:_URL)?)$")
_TEXTS = (
    re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----\s*((?s:.+?))\s*(?:-----END|$)"),
    re.compile(r"://[^\s/:@]*:(?!\$)([^\s/]+)@"),
    re.compile(r"://([\w-]{20,})@"),
    re.compile(r"\b((?:AKIA|ASIA)[0-9A-Z]{16}|(?:sk|rk|gh[opsu]|github_pat|glpat|xox[a-z])[_-][\w-]{16,})"),
    re.compile(r"\b(eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*)"),
    re.compile(r"(?:hooks\.slack\.com/services|discord\.com/api/webhooks)/([\w/-]+)"),
    re.compile(r"\b(?:Bearer|Basic) ([\w.~+/=-]{12,})"),
    re.compile(rf"""(?i)(?:{_SECRET_NAME}|[?&](?:key|sig|signature))["']?\s*=\s*["']?([^\s"'&;$<{{(\[][^\s"'&;]*)"""),
    re.compile(rf"""(?i){_SECRET_NAME}["']\s*:\s*["']([^"'$<{{]+)"""),
    re.compile(
        rf"(?im)^[ \t]*(?:[\w.-]{{0,60}}{_SECRET_NAME}|requirepass|masterauth)[ \t:]+"
        r"""["']?([^\s"'$<{(\[]\S*?)["']?[ \t]*$"""
    ),
    re.compile(rf"""(?i)--[\w-]{{0,60}}{_SECRET_NAME} ["']?([^\s"'$-][^\s"']*)"""),
)
"""The first group of each pattern is the secret."""
_NOT_SECRET = re.compile(rf"(?i)true|false|none|required|optional|\d{{1,3}}|{PLACEHOLDER.pattern}")
_SHORT = 6
"""A shorter secret is hidden only as a whole word, because it may occur in other words by chance."""


def find_secrets(value: object) -> set[str]:
    return {secret for secret in _find(value, is_secret=False) if secret and not _NOT_SECRET.fullmatch(secret)}


def _find(value: object, is_secret: bool) -> Iterator[str]:
    if isinstance(value, Mapping):
        for key, item in value.items():
            name = str(value.get("name")) if key == "value" else str(key)
            yield from _find(
                item, _is_secret_variable(name) if key == "value" or name.isupper() else bool(_FIELD.search(name))
            )
    elif isinstance(value, list):
        for previous, item in zip([None, *value], value, strict=False):
            is_option = isinstance(previous, str) and previous.startswith("--") and bool(_FIELD.search(previous))
            yield from _find(item, is_secret or is_option)
    elif is_secret and isinstance(value, str | int) and not isinstance(value, bool):
        yield str(value)
    elif isinstance(value, str):
        yield from (match[1] for pattern in _TEXTS for match in pattern.finditer(value))


def _is_secret_variable(name: str) -> bool:
    """Includes every name that the policy forbid-literal-secrets refuses."""
    is_path = name.endswith(("_FILE", "_PATH"))
    return not is_path and any(pattern.search(name) for pattern in (NAMES, _FIELD, _VARIABLE))


def redact(text: str, secrets: Collection[str]) -> str:
    for secret in sorted(secrets, key=len, reverse=True):
        for spelling in dict.fromkeys((secret, json.dumps(secret, ensure_ascii=False)[1:-1])):
            if spelling in text:
                pattern = re.escape(spelling) if len(secret) >= _SHORT else rf"(?<![\w-]){re.escape(spelling)}(?![\w-])"
                text = re.sub(rf"{re.escape(HIDDEN)}|{pattern}", HIDDEN, text)
    return text
