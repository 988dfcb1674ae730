"""Builds the Dockerfiles that users build with Docker, but with buildah."""

import ast
import re
import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

from eco2._base.processes import command_succeeds, run

CERTIFICATES = Path("/etc/ssl/certs")
_BUNDLE = CERTIFICATES / "ca-certificates.crt"
_PIP_SETTINGS = ("index-url", "extra-index-url", "trusted-host", "proxy", "timeout", "retries", "cert", "client-cert")
"""The settings of this machine's pip that a build needs to reach the package index."""

_MAVEN_SETTINGS = (Path.home() / ".m2" / "settings.xml", Path("/etc/maven/settings.xml"))
"""The Maven settings that a build may need to reach Maven's packages."""


class Buildah:
    """Runs buildah with separate storage, in a mount namespace so that the storage does not stay mounted."""

    def __init__(self, storage: Path) -> None:
        self._command = [
            *("unshare", "--mount", "buildah", "--storage-driver", "overlay"),
            *("--root", str(storage / "root"), "--runroot", str(storage / "run")),
        ]

    def load_image(self, name: str, archive: Path, *other_names: str) -> None:
        """Load the image in ``archive``, so that builds can use it as a base."""
        if not command_succeeds([*self._command, "inspect", "--type", "image", name]):
            run([*self._command, "pull", f"docker-archive:{archive}"])
        if other_names:
            run([*self._command, "tag", name, *other_names])

    def build_image(self, context: Path, *options: str, name: str, scratch: Path) -> str:
        """Build ``context`` with these ``options`` of buildah; returns the image's ID."""
        pip_configuration = scratch / "pip.conf"
        identity = scratch / "id"
        pip_configuration.write_text(pip_settings(host_pip_settings()))
        maven = [f"--secret=id=maven,src={file}" for file in _MAVEN_SETTINGS if file.is_file()][:1]
        mounts = (f"{CERTIFICATES}:{CERTIFICATES}:ro", f"{pip_configuration}:/etc/pip.conf:ro")
        run(
            [
                *(*self._command, "bud", "--isolation", "chroot", "--layers", "--pull-never"),
                *(f"--volume={mount}" for mount in mounts),
                *maven,
                *options,
                *(f"--iidfile={identity}", "--tag", name, context),
            ]
        )
        pip_configuration.unlink()
        return identity.read_text().removeprefix("sha256:")

    def save_image(self, name: str, archive: Path, saved_name: str) -> None:
        """Write an image to an archive, under the name ``saved_name``."""
        run([*self._command, "push", name, f"docker-archive:{archive}:{saved_name}"])

    def run_in_archive(self, archive: Path, *command: str) -> str:
        """Run a command in the archive's image, and return its output. The container stays in the storage."""
        container = run([*self._command, "from", "--quiet", f"docker-archive:{archive}"]).strip()
        return run([*self._command, "run", "--isolation", "chroot", container, "--", *command])

    def prune_unnamed(self) -> None:
        """Remove images whose tags later builds have taken over."""
        run([*self._command, "rmi", "--prune"])

    def prune_images(self, keep: set[str]) -> None:
        """Remove all images except those in ``keep``."""
        names = run([*self._command, "images", "--format", "{{.Name}}:{{.Tag}}"]).split()
        stale = [name for name in names if name not in keep and "<none>" not in name]
        if stale:
            run([*self._command, "rmi", "--force", *stale])


def host_pip_settings() -> str:
    """Return pip's configuration. Environments made by uv have no pip, so fall back to the machine's."""
    pip = [sys.executable, "-m", "pip"] if find_spec("pip") else [shutil.which("pip3") or "pip"]
    try:
        return run([*pip, "config", "list"])
    except FileNotFoundError:
        return ""


def pip_settings(listing: str) -> str:
    """Return a pip.conf for the build, from the output of ``pip config list``.

    Each line has the form ``level.name='value'``. Later lines win, as in pip.
    """
    values = {"cert": str(_BUNDLE)} if _BUNDLE.exists() else {}
    for line in listing.splitlines():
        match = re.fullmatch(r"[\w:]+\.([\w-]+)=(.+)", line.strip())
        if match and match.group(1) in _PIP_SETTINGS:
            values[match.group(1)] = str(ast.literal_eval(match.group(2))).replace("\n", " ")
    return "\n".join(["[global]", *(f"{name} = {value}" for name, value in sorted(values.items())), ""])
