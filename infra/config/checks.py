"""Checks of single settings: passwords, keys and digests. Each message says how to set the value."""

import re
from collections.abc import Mapping

from ..library.checks import _PASSWORD, SettingsError

PASSWORD = _PASSWORD
STORE_PASSWORD_LENGTH = 128


def check_password(name: str, value: str) -> None:
    if PASSWORD.fullmatch(value) is None:
        raise SettingsError(
            f"{name} must be 16 or more of the characters A-Z a-z 0-9 . _ ~ + / = -. "
            f"Use: pulumi config set --secret {name} $(openssl rand -hex 24)"
        )


def check_api_key(name: str, value: str) -> None:
    """A file or a copied line often brings a blank or a line end along."""
    if re.fullmatch(r"[!-~]*", value) is None:
        raise SettingsError(
            f"{name} has a blank, a line end or a character that is not ASCII in it, as no key has. "
            f"Use: pulumi config set --secret {name}"
        )


def check_store_password(name: str, value: str, *, refused: str) -> str:
    """A password that a store of AWS takes as well: without the characters ``refused``, and not too long."""
    if len(value) > STORE_PASSWORD_LENGTH:
        raise SettingsError(f"{name} must have {STORE_PASSWORD_LENGTH} characters or fewer: AWS refuses more.")
    if found := sorted(set(value) & set(refused)):
        raise SettingsError(
            f"{name} must be without {' '.join(found)}, which AWS refuses. "
            f"Use: pulumi config set --secret {name} $(openssl rand -hex 24)"
        )
    return value


def check_digests(images: Mapping[str, str]) -> None:
    loose = {key: image for key, image in images.items() if "@" not in image}
    if loose:
        listed = ", ".join(f"{key} ({image or 'empty: by a tag, in its manifest'})" for key, image in loose.items())
        raise SettingsError(
            f"imageDigests is required, and these have none: {listed}. Whoever may write to a registry can give a tag "
            "another content. Use: pulumi config set KEY NAME:TAG@sha256:…, with the digest that "
            "`docker buildx imagetools inspect NAME:TAG` or `crane digest NAME:TAG` prints."
        )
