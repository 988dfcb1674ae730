"""Where the lab keeps its files.

``/run/eco2-lab`` says what exists on this machine and who owns it; ``.lab/`` of the owning checkout holds the running
lab's data; the cache holds what is built once and shared by all checkouts. The command ``eco2``, which an installed
package has, works in the folder that it is called in: that folder is then the owner.
"""

import os
from dataclasses import dataclass
from pathlib import Path

RUN = Path("/run/eco2-lab")
"""One lab per machine: names and address ranges are fixed, so is this directory."""

FOLDER = "ECO2_FOLDER"
"""The environment variable by which ``eco2`` tells all that it starts which folder it was called in."""

OLDEST_PULUMI = (3, 187)
"""Older ones refuse a Pulumi.yaml that declares settings of the type ``object``."""

EXAMPLES = {"stack": ".", "celery": "examples/celery", "django": "examples/django", "queues": "examples/queues"}
"""Where among the product's files the files of each example for users' own projects lie."""

TOPOLOGY_OPERATOR_NEXT = "topology-operator-next"
"""The name of the newest topology operator's Go module, image and manifest."""


@dataclass(frozen=True)
class Checkout:
    """Paths below one working copy of the repository, or of an installed package and the folder that it is used in."""

    root: Path
    """The product's files, which are only read."""
    other_scratch: Path | None = None
    """Where to write instead of ``.lab``."""
    called_in: Path | None = None
    """None: in the working copy."""

    @classmethod
    def here(cls) -> "Checkout":
        """The files that this package lies among."""
        folder = os.environ.get(FOLDER)
        return cls(Path(__file__).resolve().parent.parent, called_in=Path(folder) if folder else None)

    @property
    def folder(self) -> Path:
        """The user's own: settings, passwords and the lab's data."""
        return self.called_in or self.root

    def command(self, verb: str) -> str:
        """What a person types here to have it done."""
        return f"eco2 {verb}" if self.called_in else f"make {verb}"

    @property
    def project(self) -> Path:
        """The folder of the ``Pulumi.yaml`` whose program is deployed."""
        return self.folder if (self.folder / "Pulumi.yaml").is_file() else self.scratch / "project"

    @property
    def lab(self) -> Path:
        """The lab's sources."""
        return self.root / "lab"

    @property
    def tools(self) -> Path:
        """The Go module that the lab's programs are built from."""
        return self.lab / "tools"

    @property
    def optional_tools(self) -> Path:
        """The folder of the Go modules whose programs only some stacks need."""
        return self.lab / "optional-tools"

    @property
    def scratch(self) -> Path:
        """Everything that the running lab writes."""
        return self.other_scratch or self.folder / ".lab"

    @property
    def log(self) -> Path:
        """Logs, one file a process. They outlive ``down``, so that a failure can be looked into."""
        return self.scratch / "log"

    @property
    def nodes(self) -> Path:
        """Data of each node: images, volumes, pods, etcd."""
        return self.scratch / "nodes"

    @property
    def pki(self) -> Path:
        """Keys and certificates of the cluster, made anew with it."""
        return self.scratch / "pki"

    @property
    def kubeconfig(self) -> Path:
        """Cluster administrator's way in."""
        return self.scratch / "kubeconfig"

    @property
    def programs(self) -> Path:
        """Links to the built tools, for a shell's PATH."""
        return self.scratch / "bin"

    @property
    def manifests(self) -> Path:
        """The operators' manifests that the stack is given."""
        return self.scratch / "manifests"

    @property
    def environment(self) -> Path:
        """``export`` lines that a shell can source."""
        return self.scratch / "env"

    @property
    def backend(self) -> Path:
        """Pulumi's state."""
        return self.scratch / "pulumi"

    @property
    def passphrase(self) -> Path:
        """What encrypts secrets in Pulumi's state. Random, one per lab."""
        return self.scratch / "passphrase"

    def stack_file(self, stack: str) -> Path:
        """The stack's configuration with the lab's values laid over it."""
        return self.scratch / f"Pulumi.{stack}.yaml"


def cache_root() -> Path:
    """The directory of built tools and images: ``$XDG_CACHE_HOME/eco2-lab``, or below ``~/.cache``."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "eco2-lab"
