"""CPU and memory settings of containers."""

from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

import pulumi

from ..library.engine.errors import SettingsError
from ..library.kubernetes.resources import Resources, amount, quantity, resources_of
from ..library.settings.keys import Group, Key, defaults

FIELDS = {
    "cpuRequest": "cpu_request",
    "cpuLimit": "cpu_limit",
    "memoryRequest": "memory_request",
    "memoryLimit": "memory_limit",
}
"""Maps the fields of a setting such as ``workerResources`` to those of ``Component``."""


@dataclass(frozen=True, kw_only=True)
class Component(Group):
    """Settings of a component that runs in containers.

    CPU and memory come from one object, such as ``workerResources`` for the component ``worker``. Omitted fields come
    from flat keys such as ``workerCpuRequest``, which hold the defaults.
    """

    component: ClassVar[str]
    has_flat_keys: ClassVar[bool] = True
    """Whether keys such as ``workerCpuRequest`` exist. Without them, the defaults are those of the object."""
    cpu_request: Annotated[str, Key("{component}CpuRequest", quantity)]
    cpu_limit: Annotated[str, Key("{component}CpuLimit", quantity)]
    memory_request: Annotated[str, Key("{component}MemoryRequest", quantity)]
    memory_limit: Annotated[str, Key("{component}MemoryLimit", quantity)]

    def __post_init__(self) -> None:
        super().__post_init__()
        for kind in ("cpu", "memory"):
            request = getattr(self, f"{kind}_request")
            limit = getattr(self, f"{kind}_limit")
            if amount(request) > amount(limit):
                key = f"{self.resources_key()}.{kind}"
                raise SettingsError(
                    f"{key}Request ({request}) is above {key}Limit ({limit}): Kubernetes would reject the pod."
                )

    @property
    def resources(self) -> Resources:
        return resources_of(self)

    @classmethod
    def resources_key(cls) -> str:
        return f"{cls.component}Resources"

    @classmethod
    def keys(cls) -> dict[str, tuple[type, Key]]:
        inherited = super().keys()
        return (
            inherited
            if cls.has_flat_keys
            else {field: inherited[field] for field in inherited.keys() - FIELDS.values()}
        )

    @classmethod
    def values(cls, config: pulumi.Config) -> dict[str, Any]:
        key = cls.resources_key()
        flat = super().values(config)
        overrides = chosen(key, config.get_object(key, {}))
        if not cls.has_flat_keys:
            return flat | chosen(key, defaults().get(key, {})) | overrides
        for field, value in overrides.items():
            older = cls.keys()[field][1].name
            if flat[field] not in (value, defaults()[older]):
                pulumi.log.warn(f"{older} is ignored, because {key} overrides it with {value}")
        return flat | overrides


def chosen(key: str, given: object) -> dict[str, str]:
    """Returns the ``Resources`` fields that ``given`` sets. Raises ``SettingsError`` for an invalid field."""
    if not isinstance(given, dict):
        raise SettingsError(f"{key} must be an object such as {{cpuRequest: 500m, memoryLimit: 1Gi}} (got {given!r}).")
    for name, value in given.items():
        if name not in FIELDS:
            raise SettingsError(f"{key}.{name} is not a setting. Use {', '.join(FIELDS)}.")
        # YAML reads `cpuLimit: 2` as a number, and for memory the suffix m would mean thousandths of a byte.
        is_text_or_number = isinstance(value, str | int | float) and not isinstance(value, bool)
        if not is_text_or_number or (name.startswith("memory") and str(value).endswith("m")):
            raise SettingsError(
                f"{key}.{name} must be a quantity, such as 500m for CPU or 1Gi for memory (got {value!r})."
            )
        quantity(f"{key}.{name}", str(value))
    return {FIELDS[name]: str(value) for name, value in given.items()}
