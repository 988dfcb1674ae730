"""Validation of individual settings: passwords, keys and digests. Each message says how to set the value."""

import re
from collections.abc import Mapping

from ..library.engine import checks
from ..library.engine.errors import SettingsError

STORE_PASSWORD_LENGTH = 128


def check_password(name: str, value: str) -> None:
    checks.check_password(name, value, f"Use: pulumi config set --secret {name} $(openssl rand -hex 24)")


def check_api_key(name: str, value: str) -> None:
    """Rejects whitespace and non-ASCII characters, which often slip in when a key is copied or read from a file."""
    if re.fullmatch(r"[!-~]*", value) is None:
        raise SettingsError(
            f"{name} contains a space, a line break or a non-ASCII character. Copy the key again. "
            f"Use: pulumi config set --secret {name}"
        )


def check_store_password(name: str, value: str, *, refused: str) -> str:
    """Returns the password if AWS accepts it: it must not be too long or contain a character in ``refused``."""
    if len(value) > STORE_PASSWORD_LENGTH:
        raise SettingsError(f"{name} must have {STORE_PASSWORD_LENGTH} characters or fewer, the limit on AWS.")
    if found := sorted(set(value) & set(refused)):
        raise SettingsError(
            f"{name} must not contain {' '.join(found)}, which AWS rejects. "
            f"Use: pulumi config set --secret {name} $(openssl rand -hex 24)"
        )
    return value


def check_digests(images: Mapping[str, str]) -> None:
    loose = {key: image for key, image in images.items() if "@" not in image}
    if loose:
        listed = ", ".join(f"{key} ({image or 'empty, so a default tag is used'})" for key, image in loose.items())
        raise SettingsError(
            f"imageDigests is required, but these images have no digest: {listed}. A tag can be changed to point to "
            "another image. Use: pulumi config set KEY NAME:TAG@sha256:…, with the digest that "
            "`docker buildx imagetools inspect NAME:TAG` or `crane digest NAME:TAG` prints."
        )
