"""The package as users install it: in an environment of their own, apart from this checkout."""

import os
import subprocess
from pathlib import Path

from tests.common.clients import ROOT

UV = ROOT / ".venv" / "bin" / "uv"


class Package:
    """An environment with the command ``eco2``, and an empty folder to use it in."""

    def __init__(self, place: Path, requirement: str | Path, python: str = "") -> None:
        environment = place / "environment"
        self.folder = place / "empty"
        self.folder.mkdir()
        self._path = f"{environment / 'bin'}:{os.environ['PATH']}"
        self.typed(f"{UV} venv --quiet {python and f'--python={python}'} {environment}")
        self.typed(f"{UV} --system-certs pip install --quiet --python={environment} '{requirement}'")

    def typed(self, command: str, folder: str = ".", *, check: bool = True) -> subprocess.CompletedProcess[str]:
        """What a user types there, with the environment activated."""
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.folder / folder,
            env={**os.environ, "PATH": self._path, "PYTHONPATH": ""},
            capture_output=True,
            text=True,
            check=False,
        )
        assert not check or done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done


def built_wheel(place: Path) -> Path:
    subprocess.run([UV, "--quiet", "--system-certs", "build", "--wheel", f"--out-dir={place}", ROOT], check=True)
    [wheel] = place.glob("*.whl")
    return wheel
