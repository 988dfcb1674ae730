"""Maps the fields of a settings dataclass to Pulumi config keys, and reads and validates them."""

from dataclasses import dataclass, fields, replace
from functools import cache
from pathlib import Path
from typing import Any, ClassVar, get_args, get_origin, get_type_hints

import pulumi
import yaml
from pulumi.runtime.config import is_config_secret

from eco2._libyaml import SafeLoader

from ..engine.checks import Check
from ..engine.errors import SettingsError

CONFIG_NAMESPACE = "eco2"


@dataclass(frozen=True)
class Key:
    """Maps a field to the config key ``name``. ``{component}`` in the name stands for the group's component."""

    name: str
    check: Check = lambda name, value: None
    is_secret: bool = False
    """Whether a value that is read as plain text must be encrypted. One that is read as an Output always must."""


class Group:
    """Base of the dataclasses that hold related settings. Raises ``SettingsError`` if a value fails its check."""

    component: ClassVar[str] = ""

    def __post_init__(self) -> None:
        for field, (type_, key) in self.keys().items():
            # Compare by equality: typing creates a new object after evicting the first from its cache.
            if type_ != pulumi.Output[str]:
                key.check(key.name, getattr(self, field))

    @classmethod
    def keys(cls) -> dict[str, tuple[type, Key]]:
        # pulumi.Input contains a forward reference, which only its own module can resolve.
        hints = get_type_hints(cls, localns=vars(pulumi.output), include_extras=True)
        marked = {field.name: get_args(hints[field.name]) for field in fields(cls)}  # type: ignore[arg-type]
        return {
            field: (type_, replace(key, name=key.name.format(component=cls.component)))
            for field, (type_, key) in marked.items()
        }

    @classmethod
    def values(cls, config: pulumi.Config) -> dict[str, Any]:
        """Reads the fields. An unset key gets its default from the package's Pulumi.yaml."""
        return {field: value(config, type_, key) for field, (type_, key) in cls.keys().items()}


def value(config: pulumi.Config, type_: type, key: Key) -> object:
    if config.get(key.name) is None and key.name in defaults():
        return defaults()[key.name]
    if key.is_secret or type_ == pulumi.Output[str]:
        _require_encryption(config, key.name)
    if type_ is int:
        return config.require_int(key.name)
    if type_ is bool:
        return config.require_bool(key.name)
    if type_ is str:
        return config.require(key.name)
    if get_origin(type_) is dict:
        return config.require_object(key.name)

    def check_secret(secret: str) -> str:
        key.check(key.name, secret)
        return secret

    return config.require_secret(key.name).apply(check_secret)


def _require_encryption(config: pulumi.Config, name: str) -> None:
    """Pulumi checks this only for a setting that the project declares, and that has no default."""
    if config.get(name) not in (None, "", defaults().get(name)) and not is_config_secret(config.full_key(name)):
        raise SettingsError(
            f"{name} is stored unencrypted in the stack file. Use: pulumi config set --secret {config.full_key(name)}"
        )


@cache
def declarations() -> dict[str, Any]:
    """Returns the settings in the package's Pulumi.yaml, without those of providers."""
    declared = yaml.load((Path(__file__).parents[3] / "Pulumi.yaml").read_bytes(), SafeLoader)["config"]
    return {name: key for name, key in declared.items() if ":" not in name}


@cache
def defaults() -> dict[str, object]:
    """Returns the defaults in the package's Pulumi.yaml. They apply to keys that a project does not declare."""
    return {name: key["default"] for name, key in declarations().items() if "default" in key}
