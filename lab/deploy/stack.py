"""Deploys the stack into the lab's cluster with the Pulumi engine."""

import json
import os
import shlex
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import run
from eco2._project.update import EVENT_LOG_VARIABLES, watch_update
from lab.builder.manifests import Manifests
from lab.deploy import update_log
from lab.deploy.stack_file import build_lab_settings, find_lab_defaults, with_next_topology_operator
from lab.deploy.workspace import ENGINE_VARIABLES, Workspace
from lab.records import process_exists

API_OUTPUT = "api_url"
TRY_OUTPUT = "try_it"
"""This output is a command that demonstrates the stack. ``up`` prints it last."""
_KUBECTL_SECONDS = 30
_UPDATE = {
    # Save the state only at the end or on interruption. Saving it after each step nearly doubles the time.
    "PULUMI_EXPERIMENTAL": "true",
    "PULUMI_SKIP_CHECKPOINTS": "true",
    # The lab's plugin predates the setting enablePatchForce, with which users overwrite manual changes.
    "PULUMI_K8S_ENABLE_PATCH_FORCE": "true",
}
_AFTER_KILL = {"PULUMI_K8S_UPSERT_EXISTING_OBJECTS": "true"}
"""A killed engine leaves objects that are not in its state. Updates adopt them until one succeeds."""


@dataclass(frozen=True)
class Stack:
    """One stack of the checkout in the lab's cluster."""

    checkout: Checkout
    name: str
    settings: Mapping[str, str]
    """Values that override those of the stack and the lab."""
    programs: Mapping[str, Path]
    image: Callable[[str], str]
    """Returns the full reference of a lab image with its digest, or "" if the nodes do not have it."""
    manifests: Manifests
    secrets: Mapping[str, str] = field(default_factory=dict)
    """The secrets for the lab's add-ons, by key."""

    @cached_property
    def workspace(self) -> Workspace:
        return Workspace(self.checkout, self.name, self.programs)

    def write_settings(self) -> None:
        """Install Pulumi and write the stack's file. Raises ``CliError``."""
        values = self._install_prerequisites() | find_lab_defaults(self.workspace.read_source())
        settings = with_next_topology_operator(self.settings, self.image, self._prepare_manifest)
        self.workspace.write_stack_file({**values, **settings}, self.secrets)

    def deploy_stack(self) -> Mapping[str, object]:
        """Update the stack and return its outputs. Raises ``CliError``."""
        self.write_settings()
        self.write_environment(self.workspace.environment)
        self._run_pulumi_up()
        outputs: dict[str, object] = json.loads(self.workspace.run_pulumi("stack", "output", "--json"))
        self.write_environment({**self.workspace.environment, API_OUTPUT.upper(): str(outputs.get(API_OUTPUT, ""))})
        return outputs

    def prepare_manual_deployment(self) -> None:
        """Provide the programs, manifests and ``.lab/env`` for a manual deployment.

        The environment names no stack, so Pulumi uses the one that the user selects. An existing environment file is
        kept. Raises ``CliError``.
        """
        self._install_prerequisites()
        if not self.checkout.environment.exists():
            self.write_environment({k: v for k, v in self.workspace.environment.items() if k != "PULUMI_STACK"})

    def write_environment(self, variables: Mapping[str, str]) -> None:
        """Write ``.lab/env``."""
        inherited = os.environ["PATH"]
        lines = []
        for name, value in variables.items():
            kept = value.removesuffix(inherited) if name == "PATH" else value
            lines.append(f"export {name}={shlex.quote(kept)}" + ('"$PATH"' if name == "PATH" else ""))
        self.checkout.environment.write_text("\n".join([*lines, ""]))

    def _install_prerequisites(self) -> dict[str, str]:
        """Put Pulumi and the operators' manifests in place; returns the lab's settings, which name the manifests."""
        _remove_stale_locks(self.checkout, self.name)
        # Without the stand-in, Pulumi would download the AWS plugin because its SDK is installed.
        self.workspace.install_engine_and_plugins(["kubernetes", "aws"])
        return build_lab_settings(self.image, self._prepare_manifest)

    def _prepare_manifest(self, tool: str) -> Path:
        file = self.checkout.manifests / f"{tool}.yml"
        shutil.copyfile(self.manifests.rendered(tool), file)
        return file

    def _run_pulumi_up(self) -> None:
        log = self.checkout.log / "pulumi-up.log"
        say(f"  Pulumi's full output is in {log}")
        environment = prepare_update(self.checkout, self.name) | EVENT_LOG_VARIABLES

        def show_progress() -> None:
            say(f"  {update_log.format_progress(log.read_text('utf-8', 'replace'))}")

        with log.open("wb") as file, watch_update(self._run_kubectl, self._run_pulumi) as watcher:
            options = ("--yes", "--skip-preview", watcher.option)
            with self.workspace.start_pulumi("up", *options, environment=environment, log=file) as pulumi:
                failure = watcher.wait(pulumi, show_progress)
        say(update_log.format_result(log.read_text("utf-8", "replace")))
        if failure:
            raise CliError(f"the update of stack {self.name} failed; the cluster is left as it is. {failure}")
        if code := pulumi.returncode:
            raise CliError(f"pulumi up of stack {self.name} failed with code {code}; the cluster is left as it is")
        _get_killed_marker(self.checkout).unlink(missing_ok=True)

    def _run_pulumi(self, *arguments: str) -> str:
        return self.workspace.run_pulumi(*arguments, f"--config-file={self.workspace.stack_file}")

    def _run_kubectl(self, *arguments: str) -> str:
        return run(["kubectl", *arguments], environment=self.workspace.environment, timeout_seconds=_KUBECTL_SECONDS)


def prepare_update(checkout: Checkout, stack: str) -> dict[str, str]:
    """Return the variables that an update needs in addition to ``.lab/env``. Raises ``CliError`` if one is running."""
    _remove_stale_locks(checkout, stack)
    return ENGINE_VARIABLES | _UPDATE | (_AFTER_KILL if _get_killed_marker(checkout).exists() else {})


def _remove_stale_locks(checkout: Checkout, stack: str) -> None:
    """Remove the locks of killed updates, which would block the next one.

    Raises ``CliError`` if another update is running, so call it before changing anything that an update uses.
    """
    for file in (checkout.backend / ".pulumi" / "locks").rglob("*.json"):
        pid = int(json.loads(file.read_text())["pid"])
        if process_exists(pid):
            raise CliError(f"another pulumi (process {pid}) is updating stack {stack}; wait until it finishes")
        _get_killed_marker(checkout).touch()
        file.unlink()


def _get_killed_marker(checkout: Checkout) -> Path:
    return checkout.backend / "update-was-killed"
