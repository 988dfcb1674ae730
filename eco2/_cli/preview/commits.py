"""Reads a commit's files from Git, without changing the working tree, the index or any branch."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.processes import CommandError, run

_SUBMODULE_MODE = "160000"


@dataclass(frozen=True)
class Commit:
    ref: str
    sha: str
    repository: Path
    note: str = ""
    """Explains how the commit relates to ``ref``, unless HEAD contains ``ref``."""

    @classmethod
    def resolve_ref(cls, folder: Path, ref: str) -> "Commit":
        """Finds the merge base of ``ref`` and HEAD, in the repository that contains the folder. Raises ``CliError``."""
        try:
            top, shallow = run(
                ["git", "rev-parse", "--show-toplevel", "--is-shallow-repository"], cwd=folder
            ).splitlines()
        except FileNotFoundError:
            raise CliError("--base needs Git, which is not on PATH. Install it") from None
        except CommandError as error:
            raise CliError(f"--base needs a Git repository in {folder}. Git says: {error.errors.strip()}") from None
        if sha := _find_commit(folder, ref):
            return cls(ref, sha, Path(top))._to_merge_base()
        if shallow == "true":
            raise CliError(
                f"this shallow clone has no commit {ref!r}. Run `git fetch --unshallow origin BRANCH` and pass "
                "`--base FETCH_HEAD`. In GitHub Actions, raise the fetch-depth of actions/checkout"
            )
        raise CliError(
            f"Git knows no commit {ref!r}. Check the spelling, or run `git fetch` and pass `--base origin/BRANCH`"
        )

    def _to_merge_base(self) -> "Commit":
        # During a merge, the working tree also has the files of MERGE_HEAD.
        heads = filter(None, ("HEAD", _find_commit(self.repository, "MERGE_HEAD")))
        try:
            sha = run(["git", "merge-base", self.sha, *heads], cwd=self.repository).strip()
        except CommandError:
            note = f"Git finds no merge base, so newer changes of {self.ref} appear as if this branch undid them."
            return Commit(self.ref, self.sha, self.repository, note)
        note = f"{self} has newer commits, which were not compared. Merge them before you deploy this branch."
        return self if sha == self.sha else Commit(f"the merge base with {self.ref}", sha, self.repository, note)

    def __str__(self) -> str:
        return self.sha[:8] if self.sha.startswith(self.ref) else f"{self.ref} ({self.sha[:8]})"

    def export_files(self, destination: Path) -> list[Path]:
        """Writes the whole commit, because a program may read any file. Returns the submodules that are missing."""
        index = destination.with_name(f"{destination.name}.index")
        git = ["git", "-c", "core.sparseCheckout=false"]
        variables = {"GIT_INDEX_FILE": str(index)}
        destination.mkdir(parents=True, exist_ok=True)
        try:
            for words in (("read-tree", self.sha), ("checkout-index", "--all", f"--prefix={destination}/")):
                run([*git, *words], cwd=self.repository, environment=variables)
        finally:
            index.unlink(missing_ok=True)
        missing = []
        for path, sha in self._list_submodules().items() if (destination / ".gitmodules").is_file() else ():
            if ((folder := self.repository / path) / ".git").exists() and _find_commit(folder, sha):
                missing += [path / inner for inner in Commit(sha, sha, folder).export_files(destination / path)]
            elif any(folder.glob("*")):
                missing.append(path)
        return missing

    def attach_history(self, destination: Path) -> None:
        """Makes the exported files a repository, because a program may ask Git for its commit or its tag."""
        with suppress(CommandError):
            run(["git", "clone", "--bare", "--shared", "--", self.repository, destination / ".git"])
            for words in ("config core.bare false", f"update-ref --no-deref HEAD {self.sha}", "reset --quiet"):
                run(["git", f"--git-dir={destination / '.git'}", *words.split()], cwd=destination)

    def _list_submodules(self) -> dict[Path, str]:
        entries = run(["git", "ls-tree", "-rz", self.sha], cwd=self.repository).split("\0")
        links = (entry.split("\t", 1) for entry in entries if entry.startswith(_SUBMODULE_MODE))
        return {Path(path): about.split()[2] for about, path in links}


def _find_commit(folder: Path, ref: str) -> str:
    with suppress(CommandError):
        return run(["git", "rev-parse", "--verify", "--end-of-options", f"{ref}^{{commit}}"], cwd=folder).strip()
    return ""


def list_working_files(folder: Path, *patterns: str) -> list[Path]:
    """Returns the files in a folder of the working tree, without those that Git ignores."""
    names = run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns], cwd=folder)
    return sorted({folder / name for name in names.split("\0") if (folder / name).is_file()})
