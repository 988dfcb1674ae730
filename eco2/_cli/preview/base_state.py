"""Plans the base of a comparison, and caches the state that it would deploy.

The cache lasts until a package changes, or an outside file or environment variable that the base has read.
"""

import json
import os
import shutil
from collections.abc import Mapping
from dataclasses import replace
from importlib import metadata
from pathlib import Path

import yaml

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._cli.preview import diagnostics, failures, state
from eco2._cli.preview.commits import Commit
from eco2._cli.preview.environments import Environments
from eco2._cli.preview.hidden_settings import read_passed_settings
from eco2._cli.preview.injected.eco2_offline.protocol import Journal
from eco2._cli.preview.offline import JOURNAL, run_preview
from eco2._cli.preview.planning import create_offline_workspace, read_stack_settings
from eco2._cli.preview.sides import BrokenBase, Side
from eco2._engine.official_pulumi import has_official_pulumi
from eco2._engine.settings import find_encrypted_values
from eco2._engine.workspace import Workspace, secrets_file
from eco2._project.stack_file import read_stack_file

_CACHE_KIND = "preview-states"
_CACHED_STATES = 10
_READS = "reads"
"""The file with a digest of what the base has read from outside its commit."""
_WARNINGS = "warnings.json"
_SETTINGS = "settings.json"


def restore_state(
    scratch: Checkout,
    stack: str,
    commit: Commit,
    environments: Environments,
    manifests: Mapping[str, str],
    overrides: Mapping[str, str],
) -> tuple[Journal, list[str], dict[str, str]]:
    """Fills the scratch folder with the base's state and its passphrase.

    Returns the base's journal, its warnings, and the settings that its program got. Raises ``BrokenBase``.
    """
    base = environments.base
    here = Path(__file__).parent
    code = (here, here.parents[1] / "_engine", scratch.lab / "pulumi", scratch.tools / "go.mod")
    versions = (*map(metadata.version, ("pulumi", "pulumi-kubernetes")), str(has_official_pulumi()))
    checksums = (value for key, value in manifests.items() if key.endswith("Sha256"))
    origin = (commit.sha, str(commit.repository), str(base.location), stack, environments.fingerprint)
    key = content_hash(*origin, json.dumps(overrides), *checksums, scratch.root / "Pulumi.yaml", *code, *versions)

    def build_state(destination: Path) -> None:
        say(f"planning {commit}, one time ...")
        checkout = replace(scratch, called_in=base.project, other_scratch=scratch.scratch / "base")
        commit.attach_history(base.root)
        try:
            python = environments.prepare_base(scratch.scratch / "base-environment")
            workspace = create_offline_workspace(checkout, stack, overrides)
            _save_state(workspace, environments, python, replace(checkout, other_scratch=destination))
        except CliError as error:
            raise BrokenBase(str(error)) from None

    cache = Cache(get_cache_root())
    entry = cache.entry_path(_CACHE_KIND, key)
    if (cached := Journal.read(entry / JOURNAL)) and (entry / _READS).read_text() != _digest_reads(cached):
        shutil.rmtree(entry)
    shutil.copytree(cache.ensure(_CACHE_KIND, key, build_state), scratch.scratch, dirs_exist_ok=True)
    cache.prune_entries(_CACHE_KIND, [key], _CACHED_STATES)
    _forget_changed_secrets(scratch, base, stack)
    journal = Journal.read(scratch.scratch / JOURNAL) or Journal()
    (scratch.scratch / JOURNAL).unlink()
    warnings, settings = (json.loads((scratch.scratch / name).read_text()) for name in (_WARNINGS, _SETTINGS))
    return journal, warnings, settings


def _save_state(workspace: Workspace, environments: Environments, python: str, target: Checkout) -> None:
    checkout = workspace.checkout
    base = environments.base
    head = environments.head
    plan = checkout.scratch / "plan.json"
    events, journal = run_preview(workspace, f"--save-plan={plan}", head=head, base=base, python=python)
    if events.errors:
        raise CliError(failures.summarize_errors(events, journal))
    # The scratch folder is in the working tree, and has only files that the cache key covers.
    own = (base.root, checkout.scratch.parent.resolve(), *map(Path, ("/dev", "/proc", "/sys")))
    paths = {Path(name).resolve() for name in (*journal.modules, *journal.files)}
    outside = sorted(path for path in paths if not any(map(path.is_relative_to, own)))
    if shared := [path for path in outside if path.is_relative_to(head.root) and path.is_file()]:
        raise CliError(f"It reads {shared[0]} from the working tree. Find that file relative to the program instead")
    journal = replace(journal, modules=[], files=list(map(str, outside)))
    # Absolute paths in a resource's inputs must not differ between the sides.
    old_root, new_root = (json.dumps(str(side.root), ensure_ascii=False)[1:-1] for side in (base, head))
    planned = plan.read_text("utf-8").replace(old_root, new_root)
    secrets = secrets_file(checkout, workspace.stack)
    deployment = state.build_importable_state(json.loads(planned), events, read_stack_file(secrets)["encryptionsalt"])
    workspace.scratch_pulumi.run("stack", "import", stdin=json.dumps(deployment))
    target.scratch.chmod(0o700)
    for folder in (".pulumi", secrets.parent.name):
        shutil.copytree(checkout.backend / folder, target.backend / folder)
    shutil.copy(checkout.passphrase, target.passphrase)
    journal.write(target.scratch / JOURNAL)
    (target.scratch / _WARNINGS).write_text(json.dumps(diagnostics.list_offline_warnings(events, workspace, base)))
    (target.scratch / _SETTINGS).write_text(json.dumps(read_passed_settings(workspace)))
    (target.scratch / _READS).write_text(_digest_reads(journal))


def _digest_reads(journal: Journal) -> str:
    files = (Path(name) if os.path.isfile(name) and os.access(name, os.R_OK) else name for name in journal.files)
    return content_hash(*files, *(repr(os.environ.get(name)) for name in journal.variables))


def _forget_changed_secrets(scratch: Checkout, base: Side, stack: str) -> None:
    """Encrypting a placeholder is slow, so the working tree reuses those of the base if its secrets are the same."""
    old, new = (
        read_stack_settings(checkout, stack) for checkout in (replace(scratch, called_in=base.project), scratch)
    )
    if find_encrypted_values("", old) != find_encrypted_values("", new) or old.keys() != new.keys():
        file = secrets_file(scratch, stack)
        file.write_text(yaml.safe_dump({"encryptionsalt": read_stack_file(file)["encryptionsalt"]}))
