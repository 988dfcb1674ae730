"""Git for Windows converts line endings by default, and a shell cannot run a script with CRLF."""

import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_checkout_with_autocrlf_changes_no_file(tmp_path: Path) -> None:
    def checkout(autocrlf: str) -> dict[Path, bytes]:
        folder = tmp_path / autocrlf
        command = ["git", "-c", f"core.autocrlf={autocrlf}", "checkout-index", "--all", f"--prefix={folder}/"]
        subprocess.run(command, cwd=ROOT, check=True)
        return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*") if file.is_file()}

    windows = checkout("true")
    linux = checkout("false")
    assert b"\r" not in windows[Path("compose/redis.sh")]
    assert not [name for name, content in linux.items() if windows[name] != content]
