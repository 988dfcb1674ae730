"""Git for Windows converts line endings by default, and a shell cannot run a script with CRLF."""

import subprocess
from pathlib import Path

from tests.common.platforms import needs_git
from tests.common.sources import ROOT, source_files


@needs_git
def test_git_checks_out_every_file_with_lf(tmp_path: Path) -> None:
    """The attribute ``eol`` overrides ``core.autocrlf``. A source archive has no repository, so this creates one."""
    subprocess.run(["git", "init", "--quiet", "--bare", tmp_path], check=True)
    command = ["git", f"--git-dir={tmp_path}", f"--work-tree={ROOT}", "check-attr", "--stdin", "eol"]
    names = [str(file.relative_to(ROOT)) for file in source_files("*")]
    attributes = subprocess.check_output(command, input="\n".join(names), cwd=ROOT, text=True).splitlines()
    assert len(attributes) == len(names)
    assert not [line for line in attributes if not line.endswith(": eol: lf")]


def test_shell_scripts_have_no_carriage_returns() -> None:
    assert not [script for script in source_files("*.sh") if b"\r" in script.read_bytes()]
