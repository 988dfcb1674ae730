"""Gives a preview or the lab its own Pulumi backend, with plugins, secrets and settings."""

import os
import secrets
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib import metadata
from pathlib import Path
from typing import Any

import yaml

from eco2._base.paths import Checkout
from eco2._engine.official_pulumi import LANGUAGE_HOST, has_official_pulumi
from eco2._engine.pulumi import ENGINE_VARIABLES, Pulumi
from eco2._engine.settings import find_missing_secrets, merge_stack_file
from eco2._project.requirements import list_installed_versions
from eco2._project.stack_file import BACKUP_SECRETS, NAMESPACE, find_stack_file, qualify_setting_key, read_stack_file

PLUGIN = "pulumi-resource-"


def random_secret(key: str) -> str:
    return secrets.token_hex(16)


def secrets_file(checkout: Checkout, stack: str) -> Path:
    """Return the stack file that holds the lab's encrypted secrets."""
    return checkout.backend / "project" / f"Pulumi.{stack}.yaml"


@dataclass(frozen=True)
class Workspace:
    """One stack of the checkout, with its state and configuration in the checkout's scratch directory."""

    checkout: Checkout
    stack: str
    programs: Mapping[str, Path]
    source: Path | None = None
    """A stack file to use instead of the checkout's."""
    secret: Callable[[str], str] = random_secret
    """Returns the value for a secret, given its full key."""

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables for pulumi and kubectl, also used in the user's shell."""
        # The plugins run "python3", which must be the lab's interpreter.
        directories = [str(Path(sys.executable).parent), str(self.checkout.programs)]
        values = {
            "KUBECONFIG": str(self.checkout.kubeconfig),
            "PULUMI_BACKEND_URL": f"file://{self.checkout.backend}",
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.checkout.passphrase),
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_STACK": self.stack,
            "PATH": ":".join([*directories, os.environ["PATH"]]),
        }
        if not has_official_pulumi():
            values["PULUMI_HOME"] = str(self._home)
            # The lab's plugin predates the setting enablePatchForce, which projects have in Pulumi.yaml.
            values["PULUMI_K8S_ENABLE_PATCH_FORCE"] = "true"
        return values

    @property
    def pulumi(self) -> Pulumi:
        return Pulumi(self.checkout.project, self.stack, self.stack_file, self.environment | ENGINE_VARIABLES)

    @property
    def scratch_pulumi(self) -> Pulumi:
        """Runs in an empty project of the same name, so that Pulumi writes nothing into the user's stack file."""
        file = secrets_file(self.checkout, self.stack)
        return replace(self.pulumi, folder=file.parent, file=file)

    @property
    def _home(self) -> Path:
        return self.checkout.backend / "home"

    @property
    def stack_file(self) -> Path:
        """The configuration that the program is run with."""
        return self.checkout.stack_file(self.stack)

    def install_engine_and_plugins(self, packages: Sequence[str]) -> None:
        """Install the engine and the plugins of these packages ("kubernetes", "aws").

        An installed Pulumi uses its own Kubernetes plugin. AWS always gets the stand-in, which needs no account.
        """
        for directory in (self.checkout.backend, self.checkout.manifests):
            directory.mkdir(parents=True, exist_ok=True)
        on_path = {name: program for name, program in self.programs.items() if not name.startswith(PLUGIN)}
        link_programs(on_path, self.checkout.programs)
        if not has_official_pulumi():
            self._install_engine()
        for package in packages:
            if package != "kubernetes" or not has_official_pulumi():
                self._install_plugin(package)
        if not self.checkout.passphrase.exists():
            self.checkout.passphrase.touch(mode=0o600)
            self.checkout.passphrase.write_text(secrets.token_hex(32))

    def read_source(self) -> Mapping[str, Any]:
        """Return the stack's own file, without the lab's values."""
        return read_stack_file(self.source or find_stack_file(self.checkout.project, self.stack))

    def write_stack_file(self, values: Mapping[str, Any], more_secrets: Mapping[str, str] | None = None) -> None:
        """Write the stack file, merged with ``values`` and generated secrets.

        ``more_secrets`` holds the secrets that only some stacks have, by key.
        """
        content = merge_stack_file(self.read_source(), values, self._ensure_encrypted_secrets(more_secrets or {}))
        self.stack_file.write_text(yaml.safe_dump(content, sort_keys=False, allow_unicode=True), "utf-8")

    def _ensure_encrypted_secrets(self, extra: Mapping[str, str]) -> dict[str, Any]:
        """Return the stack's salt and secrets, creating any that are missing."""
        file = secrets_file(self.checkout, self.stack)
        project = file.parent
        if not file.exists():
            project.mkdir(exist_ok=True)
            name = read_stack_file(self.checkout.project / "Pulumi.yaml")["name"]
            (project / "Pulumi.yaml").write_text(yaml.safe_dump({"name": name, "runtime": "python"}))
            # Selecting the stack would leave one file per preview in an installed Pulumi's home.
            self.scratch_pulumi.run("stack", "init", "--no-select")
        given = {qualify_setting_key(key): value for key, value in extra.items()}
        missing = {
            key: given.get(key) or self.secret(key) for key in find_missing_secrets(read_stack_file(file), extra)
        }
        # Encrypting a value takes half a second, so encrypt equal values only once.
        first = {value: key for key, value in reversed(missing.items())}
        for value, key in first.items():
            self.scratch_pulumi.run("config", "set", "--secret", key, stdin=value)
        content = read_stack_file(file)
        config = content["config"] | {key: content["config"][first[missing[key]]] for key in missing}
        # A stack without backups would reject the backup keys.
        unused = {f"{NAMESPACE}:{key}" for key in BACKUP_SECRETS} - given.keys()
        return {**content, "config": {key: value for key, value in config.items() if key not in unused}}

    def _install_engine(self) -> None:
        # The engine looks for the language host beside its own executable, whose symbolic links it resolves.
        engine = self.checkout.programs / "pulumi"
        engine.unlink()
        hard_link(self.programs["pulumi"], engine)
        (self.checkout.programs / LANGUAGE_HOST).symlink_to(self._stand_ins / LANGUAGE_HOST)
        self._disable_engine_logs()

    def _disable_engine_logs(self) -> None:
        """Disable the engine's automatic logs by putting a file in place of their directory.

        Logging every message takes nearly half of the engine's time, and no setting turns it off.
        """
        logs = self._home / "logs"
        logs.parent.mkdir(parents=True, exist_ok=True)
        logs.touch()

    def _install_plugin(self, package: str) -> None:
        """Install a plugin in Pulumi's plugin folder, because one found on PATH causes a warning in every run."""
        provider = f"{PLUGIN}{package}"
        # The project's SDK may have another version than the command's, and either may lack the AWS SDK.
        sdk = f"pulumi-{package}"
        own_versions = (distribution.version for distribution in metadata.distributions(name=sdk))
        for version in {*own_versions, *list_installed_versions(self.checkout.project, sdk)}:
            plugin = self._home / "plugins" / f"resource-{package}-v{version}" / provider
            if has_official_pulumi():
                # The plugin folder belongs to the user, so use PATH instead.
                plugin = self.checkout.programs / provider
            plugin.parent.mkdir(parents=True, exist_ok=True)
            plugin.unlink(missing_ok=True)
            plugin.symlink_to(self.programs.get(provider, self._stand_ins / provider))

    @property
    def stand_in(self) -> Path:
        """The plugin that previews the resources of any provider, without an account."""
        return self._stand_ins / f"{PLUGIN}aws"

    @property
    def _stand_ins(self) -> Path:
        return self.checkout.lab / "pulumi" / "bin"


def link_programs(programs: Mapping[str, Path], destination: Path) -> None:
    """Create a directory with a link to each program, for use on PATH."""
    shutil.rmtree(destination, ignore_errors=True)
    destination.mkdir(parents=True)
    for name, program in programs.items():
        (destination / name).symlink_to(program)


def hard_link(source: Path, target: Path) -> None:
    """Create a hard link, or a copy if linking fails."""
    try:
        target.hardlink_to(source)
    except OSError:
        shutil.copy2(source, target)
