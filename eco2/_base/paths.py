"""Defines where the command and the lab keep their files.

``/run/eco2-lab`` records what exists on this machine and who owns it. The owner's ``.lab/`` holds the running lab's
data. The cache holds build results that all checkouts share. With the installed ``eco2`` command, the owner is the
folder in which it runs.
"""

import os
import shlex
import sys
from dataclasses import dataclass
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]
IS_CHECKOUT = not (_PACKAGE / "infra").is_dir()
"""A checkout has ``app``, ``infra``, ``lab`` and ``policies`` beside the package ``eco2``. The wheel has them in it."""
_ROOT = _PACKAGE.parent if IS_CHECKOUT else _PACKAGE

RUN = Path("/run/eco2-lab")
"""A machine has one lab, because its names and address ranges are fixed."""

FOLDER = "ECO2_FOLDER"
"""The environment variable in which ``eco2`` passes its working folder to its child processes."""

EXAMPLES = {name: f"examples/{name}" for name in ("stack", "celery", "django", "queues")}
"""The folder of each project template, relative to the product's root."""

TOPOLOGY_OPERATOR_NEXT = "topology-operator-next"
"""The name of the newest topology operator's Go module, image and manifest."""


@dataclass(frozen=True)
class Checkout:
    """The paths of a checkout, or of an installed package and the folder in which it is used."""

    root: Path
    """The folder of the product's files, which are never written to."""
    other_scratch: Path | None = None
    """Where to write instead of ``.lab``."""
    called_in: Path | None = None
    """The folder in which ``eco2`` was run, or None in a checkout."""

    @classmethod
    def locate_current(cls) -> "Checkout":
        """Return the checkout or installation that contains this package."""
        folder = os.environ.get(FOLDER)
        return cls(_ROOT, called_in=Path(folder) if folder else None)

    @property
    def folder(self) -> Path:
        """The user's folder, which holds settings, passwords and the lab's data."""
        return self.called_in or self.root

    def command(self, words: str) -> str:
        """Return what the user would type for ``eco2 WORDS``. Its make target is named after the last word."""
        return f"eco2 {words}" if self.called_in else f"make {words.split()[-1]}"

    @property
    def project(self) -> Path:
        """The folder of the ``Pulumi.yaml`` whose program is deployed."""
        return self.folder if (self.folder / "Pulumi.yaml").is_file() else self.scratch / "project"

    @property
    def lab(self) -> Path:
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
        """The log folder, with one file per process. ``down`` keeps it, so that failures can be investigated."""
        return self.scratch / "log"

    @property
    def nodes(self) -> Path:
        """Data of each node: images, volumes, pods, etcd."""
        return self.scratch / "nodes"

    @property
    def pki(self) -> Path:
        """The cluster's keys and certificates, which are recreated with the cluster."""
        return self.scratch / "pki"

    @property
    def kubeconfig(self) -> Path:
        """The cluster administrator's kubeconfig."""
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
        """The file with the lab's random passphrase for secrets in Pulumi's state."""
        return self.scratch / "passphrase"

    def stack_file(self, stack: str) -> Path:
        """Return the path of the stack file that is merged with the lab's values."""
        return self.scratch / f"Pulumi.{stack}.yaml"


def prefer_own_packages() -> None:
    """Let this process import ``app``, ``infra``, ``lab`` and ``policies``, even if the user has such packages too."""
    sys.path.insert(0, str(_ROOT))


def is_checkout(folder: Path) -> bool:
    """Return whether the folder is a checkout of Eco²."""
    return (folder / "infra" / "__init__.py").is_file() and (folder / "lab").is_dir()


def get_cache_root() -> Path:
    """Return the cache for tools and images: ``eco2-lab`` in ``$XDG_CACHE_HOME`` or ``~/.cache``."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "eco2-lab"


def read_environment(checkout: Checkout | None = None) -> dict[str, str]:
    """Return the variables that `.lab/env` exports."""
    lines = (shlex.split(line) for line in (checkout or Checkout.locate_current()).environment.read_text().splitlines())
    pairs = (words[1].partition("=") for words in lines if words[:1] == ["export"])
    return {name: os.path.expandvars(value) for name, _, value in pairs}
