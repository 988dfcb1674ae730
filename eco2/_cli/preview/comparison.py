"""Previews the working tree against the state that a commit would deploy. Pulumi runs only previews."""

import json
import shutil
import sys
from collections.abc import Mapping
from contextlib import redirect_stdout
from dataclasses import replace
from importlib import metadata
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._base.processes import last_lines
from eco2._cli.preview import risks, settings, state
from eco2._cli.preview.commits import Commit
from eco2._cli.preview.planning import (
    create_offline_workspace,
    policy_pack_options,
    read_stack_settings,
    scratch_checkout,
)
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Events
from eco2._engine.official_pulumi import has_official_pulumi
from eco2._engine.workspace import Workspace, secrets_file
from eco2._project import requirements
from eco2._project.stack_file import read_stack_file

_CACHE_KIND, _CACHED_STATES = "preview-states", 10
_LIMITS = "Not compared: drift, image contents, the cluster's validation, and AWS's replacement rules."


def compare_with_commit(checkout: Checkout, stack: str, ref: str, overrides: Mapping[str, str]) -> Report:
    """Returns the changes since ``ref``. ``overrides`` apply only to the working tree. Raises ``CliError``."""
    if checkout.project != checkout.folder:
        raise CliError(f"--base needs a project, but {checkout.folder} has no Pulumi.yaml. Run it in the project")
    read_stack_settings(checkout, stack)
    commit = Commit.resolve_ref(checkout.project, ref)
    report = Report(f"stack {stack} against {commit}")
    with redirect_stdout(sys.stderr), scratch_checkout(checkout) as scratch_copy, TemporaryDirectory() as temporary:
        base = commit.export_files(Path(temporary).resolve())
        is_new = not (base / f"Pulumi.{stack}.yaml").is_file() or _read_project_name(base) != _read_project_name(
            scratch_copy.project
        )
        if not is_new:
            settings.add_changes(report, base, scratch_copy.project, stack)
            shutil.copytree(
                _ensure_cached_state(scratch_copy, base, stack, commit), scratch_copy.scratch, dirs_exist_ok=True
            )
        events = _run_preview(
            create_offline_workspace(scratch_copy, stack, overrides), *policy_pack_options(scratch_copy, stack)
        )
    risks.add_failures(report, events)
    if is_new:
        count = sum(not step.is_component for step in events.steps.values())
        report.add(Section.OTHER, f"create a new stack with {count} resources. To list them, omit --base")
        report.notes.append(f"{commit} has no stack {stack} of the project {_read_project_name(scratch_copy.project)}.")
    else:
        risks.add_changes(report, events)
        report.notes.append(_LIMITS)
    return report


def summarize_preview(event_log: Path) -> Report:
    """Returns the report of a preview that has run against a real state. Raises ``CliError``."""
    events = Events.read(event_log)
    report = Report("the program against the deployed stack")
    risks.add_failures(report, events)
    risks.add_changes(report, events)
    report.notes.append("Drift appears only if the preview ran with --refresh.")
    return report


def _read_project_name(project: Path) -> str | None:
    return read_stack_file(file).get("name") if (file := project / "Pulumi.yaml").is_file() else None


def _ensure_cached_state(temporary: Checkout, project: Path, stack: str, commit: Commit) -> Path:
    """Returns a scratch folder with the commit's state and its passphrase."""
    here = Path(__file__).parent
    code = (here, here.parents[1] / "_engine", temporary.lab / "pulumi", temporary.tools / "go.mod")
    versions = (*map(metadata.version, ("pulumi", "pulumi-kubernetes")), str(has_official_pulumi()))
    key = content_hash(commit.sha, str(commit.project), stack, temporary.root / "Pulumi.yaml", *code, *versions)

    def build_state(destination: Path) -> None:
        say(f"planning {commit}, one time ...")
        base = replace(temporary, called_in=project, other_scratch=temporary.scratch / "base")
        try:
            requirements.share_or_install(project, temporary.project)
            _save_state(create_offline_workspace(base, stack, {}), replace(base, other_scratch=destination))
        except CliError as error:
            raise CliError(
                f"the base {commit} does not run, so there is nothing to compare with:\n{error}\n"
                "Choose another base, or omit --base to check only the working tree"
            ) from None

    cache = Cache(get_cache_root())
    entry = cache.ensure(_CACHE_KIND, key, build_state)
    cache.prune_entries(_CACHE_KIND, [key], _CACHED_STATES)
    return entry


def _save_state(workspace: Workspace, target: Checkout) -> None:
    base = workspace.checkout
    plan = base.scratch / "plan.json"
    events = _run_preview(workspace, f"--save-plan={plan}")
    if events.errors:
        raise CliError(last_lines("\n".join(error.text for error in events.errors)))
    secrets = secrets_file(base, workspace.stack)
    salt = read_stack_file(secrets)["encryptionsalt"]
    deployment = state.build_importable_state(json.loads(plan.read_bytes()), events, salt)
    workspace.scratch_pulumi.run("stack", "import", stdin=json.dumps(deployment))
    # The working tree may have other secrets than the base.
    secrets.write_text(yaml.safe_dump({"encryptionsalt": salt}))
    target.scratch.chmod(0o700)
    for folder in (".pulumi", secrets.parent.name):
        shutil.copytree(base.backend / folder, target.backend / folder)
    shutil.copy(base.passphrase, target.passphrase)


def _run_preview(workspace: Workspace, *options: str) -> Events:
    pulumi, project = workspace.pulumi, workspace.checkout.project
    if (project / "infra" / "__init__.py").is_file() and (project / "lab").is_dir():
        # The program of a checkout must import the components of its own commit.
        pulumi = pulumi.with_variables({"PYTHONPATH": str(project)})
    return pulumi.preview(*options)
