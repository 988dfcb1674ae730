"""A user's Git repository, in which the tests run `eco2 preview --base`."""

import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from eco2._base.paths import FOLDER
from eco2._cli.preview.report import Section
from tests.common.clients import ROOT

COMMIT = "git add --all && git -c user.name=test -c user.email=test@example.com commit --quiet --message=change"
SAME_COMMITS = dict.fromkeys(("GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"), "2026-01-01T00:00:00Z")


@dataclass
class Repository:
    folder: Path

    def shell(self, command: str, *, fails: bool = False) -> str:
        """Returns stdout, or stderr if there is none."""
        variables = {FOLDER: str(self.folder), "MAKEFLAGS": "", "MAKELEVEL": "0", **SAME_COMMITS}
        script = f'eco2() {{ {sys.executable} -m eco2 "$@"; }}; {command}'
        done = subprocess.run(
            ["bash", "-c", script], cwd=self.folder, env=os.environ | variables, capture_output=True, text=True
        )
        sys.stdout.write(done.stdout)
        assert bool(done.returncode) == fails, done.stderr
        return done.stdout or done.stderr

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.folder / name).read_text()
        assert old in text
        (self.folder / name).write_text(text.replace(old, new, 1))

    def write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def append(self, name: str, text: str) -> None:
        with (self.folder / name).open("a") as file:
            file.write(f"{text}\n")


def section(report: str, wanted: Section) -> str:
    return report.partition(f"\n{wanted.value[0]}:\n")[2].partition("\n\n")[0]


def create_small_project(tmp_path: Path, program: str, stack: str = "", *, has_policies: bool = False) -> Repository:
    """Commits a project that `eco2 init` has not written. It uses the tests' environment."""
    repository = Repository(tmp_path / "repository" / "deploy")
    runtime = f"runtime: {{name: python, options: {{toolchain: pip, virtualenv: {sys.prefix}}}}}\n"
    repository.write("Pulumi.yaml", f"name: shop\n{runtime}")
    repository.write("Pulumi.dev.yaml", stack)
    repository.write("__main__.py", program)
    repository.write("../.gitignore", ".lab\n.venv\n__pycache__\n*.egg-info\n")
    if has_policies:
        repository.write("policies/PulumiPolicy.yaml", f"{runtime}version: 1.0.0\n")
        repository.write("policies/__main__.py", "from eco2.policies.pack import run\nrun()\n")
        repository.write("policies/dev.json", (ROOT / "policies" / "library.json").read_text())
    repository.shell(f"git init --quiet --initial-branch=main .. && {COMMIT}")
    return repository
