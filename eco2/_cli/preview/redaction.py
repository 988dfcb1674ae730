"""Finds the secrets that a program or a stack's file has in plain text, so that the report does not repeat them."""

import json
import re
from collections.abc import Collection, Iterator, Mapping

from eco2._cli.preview.injected.eco2_offline.protocol import PLACEHOLDER
from eco2._cli.preview.names import Names
from policies.rules.secrets import NAMES

HIDDEN = "[secret]"

_SECRET_WORDS = (
    *("password", "passwd", "passphrase", "salt"),
    *("token", "credential", "credentials", "authorization", "kubeconfig"),
)
_ABBREVIATIONS = ("pass", "pw", "pwd")
"""These count only at the start of a word, so that "bypass" is not a secret."""
_SECRET_KEYS = ("api", "private", "access", "secret", "signing", "encryption", "license", "master", "account")
"""These count before "key"."""
_VARIABLES = Names(keys="*_KEY *_KEYS *_AUTH", urls="*_DSN *_WEBHOOK *_WEBHOOK_URL")
"""These endings count only in environment variables."""
_TOKEN_PREFIXES = ("sk", "rk", "gho", "ghp", "ghs", "ghu", "github_pat", "glpat", "xox[a-z]")
"""The tokens of OpenAI, Stripe, GitHub, GitLab and Slack start with these."""

_ENDINGS = (
    *_SECRET_WORDS,
    *(f"(?<![a-z]){word}" for word in _ABBREVIATIONS),
    *(f"{word}[_-]?key" for word in _SECRET_KEYS),
    # A tlsSecret is only the name of a Secret.
    "(?<!tls)secret",
)
_NAME = f"(?:{'|'.join(_ENDINGS)})"
_FIELD = re.compile(rf"(?i){_NAME}s?$")
_FORMATS = {
    "a PEM private key": r"-----BEGIN [A-Z ]*PRIVATE KEY-----\s*((?s:.+?))\s*(?:-----END|$)",
    "an AWS access key": r"\b((?:AKIA|ASIA)[0-9A-Z]{16})",
    "a vendor's token": rf"\b((?:{'|'.join(_TOKEN_PREFIXES)})[_-][\w-]{{16,}})",
    "a JSON Web Token": r"\b(eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*)",
    "a webhook's path": r"(?:hooks\.slack\.com/services|discord\.com/api/webhooks)/([\w/-]+)",
    "redis://user:SECRET@host": r"://[^\s/:@]*:(?!\$)([^\s/]+)@",
    "https://SECRET@host": r"://([\w-]{20,})@",
    "Bearer SECRET": r"\b(?:Bearer|Basic) ([\w.~+/=-]{12,})",
    "password=SECRET": rf"""(?i)(?:{_NAME}|[?&](?:key|sig|signature))["']?\s*=\s*["']?([^\s"'&;$<{{(\[][^\s"'&;]*)""",
    '"password": "SECRET"': rf"""(?i){_NAME}["']\s*:\s*["']([^"'$<{{]+)""",
    "--password SECRET": rf"""(?i)(?<!config set )--[\w-]{{0,60}}{_NAME} ["']?([^\s"'$-][^\s"']*)""",
    "password SECRET, as a whole line": (
        rf"(?im)^[ \t]*(?:[\w.-]{{0,60}}{_NAME}|requirepass|masterauth)[ \t:]+"
        r"""["']?([^\s"'$<{(\[]\S*?)["']?[ \t]*$"""
    ),
}
"""The forms of a secret within a text. Each pattern's first group is the secret. $VARIABLE and <name> do not match."""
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
        yield from (match[1] for pattern in _FORMATS.values() for match in re.finditer(pattern, value))


def _is_secret_variable(name: str) -> bool:
    """Includes every name that the policy forbid-literal-secrets refuses."""
    is_path = name.endswith(("_FILE", "_PATH"))
    return not is_path and bool(NAMES.search(name) or _FIELD.search(name) or f"_{name}" in _VARIABLES)


def redact(text: str, secrets: Collection[str]) -> str:
    for secret in sorted(secrets, key=len, reverse=True):
        for spelling in dict.fromkeys((secret, json.dumps(secret, ensure_ascii=False)[1:-1])):
            if spelling in text:
                pattern = re.escape(spelling) if len(secret) >= _SHORT else rf"(?<![\w-]){re.escape(spelling)}(?![\w-])"
                text = re.sub(rf"{re.escape(HIDDEN)}|{pattern}", HIDDEN, text)
    return text
