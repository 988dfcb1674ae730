"""What the command and the program's process tell each other."""

import hashlib
import json
import re
from dataclasses import asdict, dataclass, field
from pathlib import Path

VARIABLE = "ECO2_OFFLINE"
"""The environment variable that holds the ``Options``."""
PLACEHOLDER = re.compile(r"unknown-[0-9a-f]{12}")
CLUSTER_DIGEST = "eco2Cluster"
"""A Kubernetes provider gets this input instead of the settings that would connect it to a cluster."""
MANIFESTS = "kubernetes-manifests:"
"""Charts, YAML files and kustomizations get this package in their type, so that the stand-in serves them."""
SIGNATURE = "4dabf18193072939515e22adb298388d"
"""The key with which the engine marks the following kinds of values."""
ASSET = "c44067f5952c0a294b673a41bacd8c17"
ARCHIVE = "0def7320c3a5731c473e5ecbe6d01bc7"


def make_placeholder(*origin: object) -> str:
    """Returns a valid DNS label that changes exactly if the value's origin does."""
    return f"unknown-{hashlib.sha256(repr(origin).encode()).hexdigest()[:12]}"


def make_resource_id(urn: str, inputs: object) -> str:
    """Returns the ID that the Kubernetes provider gives a named object, and a placeholder for any other resource."""
    match inputs:
        case {"metadata": {"name": str(name), **metadata}} if "kubernetes:" in urn.split("::")[2].rpartition("$")[2]:
            return f"{metadata['namespace']}/{name}" if metadata.get("namespace") else name
    return make_placeholder(urn)


@dataclass(frozen=True, kw_only=True)
class Options:
    journal: str
    """The file to which the process writes its ``Journal`` when it exits."""
    plugins: str
    """A folder on the engine's PATH."""
    stand_in: str
    """The plugin that replaces every provider except Kubernetes."""
    has_esc: bool = False
    """Whether a missing setting may come from a Pulumi ESC environment."""
    working_tree: str = ""
    """The repository's root in a comparison. Without it, the outputs of new resources stay unknown."""
    base: str = ""
    """The root of the base's files, if the program belongs to the base."""
    python: str = ""
    """The interpreter to switch to, if the project's environment lacks the program's requirements."""

    def to_variables(self) -> dict[str, str]:
        return {VARIABLE: json.dumps(asdict(self))}


@dataclass
class Journal:
    origins: dict[str, str] = field(default_factory=dict)
    """What each placeholder stands for."""
    lookups: list[str] = field(default_factory=list)
    """The placeholders for values from outside the stack."""
    functions: dict[str, str] = field(default_factory=dict)
    """The functions that a placeholder may have kept from running completely, by a digest of their code."""
    plugins: list[str] = field(default_factory=list)
    """The providers that the stand-in has replaced."""
    modules: list[str] = field(default_factory=list)
    """The Python files that the program has imported, without those of installed packages."""
    files: list[str] = field(default_factory=list)
    """The other files that the base has read."""
    variables: list[str] = field(default_factory=list)
    """The environment variables that the base has read."""

    @classmethod
    def read(cls, file: Path) -> "Journal | None":
        """Returns None if the process has not written the file."""
        try:
            return cls(**json.loads(file.read_bytes()))
        except (OSError, ValueError):
            return None

    def write(self, file: Path) -> None:
        file.write_text(json.dumps(asdict(self)), "utf-8")
