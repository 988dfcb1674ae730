"""A directory in which one stack's Pulumi commands run: engine, plugins, state, secrets and the merged stack file."""

import os
import secrets
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import IO, Any

import yaml

from infra._cli.stack_file import BACKUP_SECRETS, NAMESPACE, read
from lab.commands import run
from lab.deploy.official_pulumi import LANGUAGE_HOST, official_pulumi
from lab.deploy.stack_file import merged, missing_secrets
from lab.layout import Checkout
from lab.pulumi.toolchains import NO_GUESSING

PLUGIN = "pulumi-resource-"
_STOP_SECONDS = 60
_FOR_ENGINE = {
    # Go looks for garbage less often than by default: that was a tenth of a preview.
    "GOGC": "400",
    # An installed Pulumi finds the stand-in for AWS on PATH alone.
    "PULUMI_IGNORE_AMBIENT_PLUGINS": "false",
    # With https_proxy set, Python's gRPC would call the engine through that proxy, and wait for ever.
    "no_grpc_proxy": "127.0.0.1",
    # Projects of earlier releases name no toolchain, and the lab has always run them inside other repositories too.
    NO_GUESSING: "true",
}


def random_secret(key: str) -> str:
    """A secret that nobody needs to know."""
    return secrets.token_hex(16)


def secrets_file(checkout: Checkout, stack: str) -> Path:
    """The stack file that holds the lab's secrets, encrypted."""
    return checkout.backend / "project" / f"Pulumi.{stack}.yaml"


@dataclass(frozen=True)
class Workspace:
    """One stack of the checkout, with its state and configuration in the checkout's scratch directory."""

    checkout: Checkout
    stack: str
    programs: Mapping[str, Path]
    source: Path | None = None
    """The stack's own file, if that is not the checkout's."""
    secret: Callable[[str], str] = random_secret
    """What a secret of the stack is set to, by its full key."""

    @property
    def environment(self) -> dict[str, str]:
        """What pulumi and kubectl need to know; also for a person's shell."""
        # The plugins start with "python3", which must be the one that the lab runs with.
        directories = [str(Path(sys.executable).parent), str(self.checkout.programs)]
        values = {
            "KUBECONFIG": str(self.checkout.kubeconfig),
            "PULUMI_BACKEND_URL": f"file://{self.checkout.backend}",
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.checkout.passphrase),
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_STACK": self.stack,
            "PATH": ":".join([*directories, os.environ["PATH"]]),
        }
        if not official_pulumi():
            values["PULUMI_HOME"] = str(self._home)
        return values

    @property
    def _home(self) -> Path:
        return self.checkout.backend / "home"

    @property
    def stack_file(self) -> Path:
        """The configuration that the program is run with."""
        return self.checkout.stack_file(self.stack)

    def install(self, packages: Sequence[str]) -> None:
        """Put the engine and the plugins of these packages ("kubernetes", "aws") where they are found.

        An installed Pulumi has a Kubernetes plugin of its own. AWS always gets the stand-in, which needs no account.
        """
        for directory in (self.checkout.backend, self.checkout.manifests):
            directory.mkdir(parents=True, exist_ok=True)
        on_path = {name: program for name, program in self.programs.items() if not name.startswith(PLUGIN)}
        link_programs(on_path, self.checkout.programs)
        if not official_pulumi():
            self._install_engine()
        for package in packages:
            if package != "kubernetes" or not official_pulumi():
                self._install_plugin(package)
        if not self.checkout.passphrase.exists():
            self.checkout.passphrase.touch(mode=0o600)
            self.checkout.passphrase.write_text(secrets.token_hex(32))

    def configure(self, values: Mapping[str, str], more_secrets: Mapping[str, str] | None = None) -> None:
        """Write the merged stack file: the stack's own with ``values`` and made-up secrets laid over it.

        ``more_secrets`` are the values of those that only some stacks have, by key.
        """
        source = self.source or self.checkout.project / f"Pulumi.{self.stack}.yaml"
        content = merged(read(source), values, self._encrypted(more_secrets or {}))
        self.stack_file.write_text(yaml.safe_dump(content, sort_keys=False, allow_unicode=True))

    def pulumi(
        self,
        *arguments: str,
        cwd: Path | None = None,
        stdin: str | None = None,
        environment: Mapping[str, str] | None = None,
    ) -> str:
        """Run a Pulumi command on this stack; returns what it printed. Raises ``CommandError``."""
        command = ["pulumi", *arguments, "--non-interactive", "--stack", self.stack]
        return run(
            command,
            cwd=cwd or self.checkout.project,
            stdin=stdin,
            environment=self._for_engine(environment),
        )

    def on_terminal(self, command: str, *options: str, environment: Mapping[str, str] | None = None) -> int:
        """Run `pulumi up` or `preview` with its output on this terminal; returns its exit code."""
        with self.started(command, *options, environment=environment) as child:
            return child.wait()

    @contextmanager
    def started(
        self, command: str, *options: str, environment: Mapping[str, str] | None = None, log: IO[bytes] | None = None
    ) -> Iterator[subprocess.Popen[bytes]]:
        """Start `pulumi up` or `preview`. On an interruption, Pulumi gets time to finish its current steps."""
        child = subprocess.Popen(
            [
                *("pulumi", command, "--non-interactive", "--stack", self.stack),
                *("--config-file", str(self.stack_file), *options),
            ],
            cwd=self.checkout.project,
            env={**os.environ, **self._for_engine(environment)},
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            yield child
        except KeyboardInterrupt:
            child.send_signal(signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                child.wait(_STOP_SECONDS)
            child.kill()
            raise

    def _for_engine(self, more: Mapping[str, str] | None) -> dict[str, str]:
        return {**self.environment, **_FOR_ENGINE, **(more or {})}

    def _encrypted(self, more: Mapping[str, str]) -> dict[str, Any]:
        """The stack's salt and secrets, each made once.

        `pulumi stack init` writes the salt into the stack file beside Pulumi.yaml, which is the user's own here: so it
        is made in a project of the same name in the scratch directory.
        """
        file = secrets_file(self.checkout, self.stack)
        project = file.parent
        if not file.exists():
            project.mkdir(exist_ok=True)
            name = yaml.safe_load((self.checkout.project / "Pulumi.yaml").read_text())["name"]
            (project / "Pulumi.yaml").write_text(yaml.safe_dump({"name": name, "runtime": "python"}))
            # Selecting it would leave a file in the home of an installed Pulumi, one for each preview.
            self.pulumi("stack", "init", "--no-select", cwd=project)
        given = {f"{NAMESPACE}:{key}": value for key, value in more.items()}
        missing = {key: given.get(key) or self.secret(key) for key in missing_secrets(read(file), more)}
        # Each takes a process and a derivation of the passphrase's key, half a second: equal ones once.
        first = {value: key for key, value in reversed(missing.items())}
        for value, key in first.items():
            self.pulumi("config", "set", "--secret", key, cwd=project, stdin=value)
        content: dict[str, Any] = yaml.safe_load(file.read_text())
        config = content["config"] | {key: content["config"][first[missing[key]]] for key in missing}
        # A stack whose backups are switched off would refuse their keys.
        unused = {f"{NAMESPACE}:{key}" for key in BACKUP_SECRETS} - given.keys()
        return {**content, "config": {key: value for key, value in config.items() if key not in unused}}

    def _install_engine(self) -> None:
        # The engine looks for the language host beside its own executable, whose symbolic links it resolves.
        engine = self.checkout.programs / "pulumi"
        engine.unlink()
        hard_link(self.programs["pulumi"], engine)
        (self.checkout.programs / LANGUAGE_HOST).symlink_to(self._stand_ins / LANGUAGE_HOST)
        self._leave_out_logs()

    def _leave_out_logs(self) -> None:
        """A file where the engine's directory of automatic logs would be.

        In each command it writes down every message with all properties, which is nearly half of its work, and there
        is no setting for it; without a directory it goes on without them.
        """
        logs = self._home / "logs"
        if logs.is_dir():
            shutil.rmtree(logs)
        logs.parent.mkdir(parents=True, exist_ok=True)
        logs.touch()

    def _install_plugin(self, package: str) -> None:
        """Put a plugin where the engine looks for installed ones: found on PATH, each costs a warning a run."""
        provider = f"{PLUGIN}{package}"
        # A project's own environment also has this command, but may lack the AWS SDK.
        if not (sdk := next(iter(metadata.distributions(name=f"pulumi-{package}")), None)):
            return
        plugin = self._home / "plugins" / f"resource-{package}-v{sdk.version}" / provider
        if official_pulumi():
            # Plugins of its own home are the user's; PATH is the one way left.
            plugin = self.checkout.programs / provider
        plugin.parent.mkdir(parents=True, exist_ok=True)
        plugin.unlink(missing_ok=True)
        plugin.symlink_to(self.programs.get(provider, self._stand_ins / provider))

    @property
    def _stand_ins(self) -> Path:
        return self.checkout.lab / "pulumi" / "bin"


def link_programs(programs: Mapping[str, Path], into: Path) -> None:
    """One directory with a link to each program, for a shell's PATH."""
    shutil.rmtree(into, ignore_errors=True)
    into.mkdir(parents=True)
    for name, program in programs.items():
        (into / name).symlink_to(program)


def hard_link(source: Path, target: Path) -> None:
    """A second name for a file, or a copy of it where that cannot be."""
    try:
        target.hardlink_to(source)
    except OSError:
        shutil.copy2(source, target)
