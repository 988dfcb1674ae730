"""Runs Argo CD's controller and repository server for the lab's cluster."""

import json
import os
import platform
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex

import pytest

from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from lab.builder import conda
from lab.clients.shell import Shell
from lab.kubernetes.network import NAMED_NAMESPACES
from lab.kubernetes.nodes import NODES
from tests.cluster.new_user import find_lab_image
from tests.common.clients import Json, wait_for

_PACKAGE = conda.Package(
    file="linux-64/argocd-cli-3.4.3-ha770c72_0.conda",
    sha256="168a21319ac98dd1275f133484d08936e771acf57e2de4f2eea80fae611d4fe4",
)
"""Its one program contains all of Argo CD's servers."""
_NAMESPACE = "--namespace=argocd"
_SYNC_SECONDS = 1200
_DEFAULT_PROJECT = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "AppProject",
    "metadata": {"name": "default"},
    "spec": {
        "sourceRepos": ["*"],
        "destinations": [{"server": "*", "namespace": "*"}],
        "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
    },
}


@dataclass(frozen=True)
class Application:
    shell: Shell
    name: str

    def read(self) -> Json:
        return json.loads(self.shell.kubectl("get", "application", self.name, _NAMESPACE, "--output=json"))

    def wait_until_healthy(self, commit: str, sync_status: str = "Synced") -> None:
        """Notifies Argo CD of a commit, as a Git server's webhook does, and waits until it has finished syncing."""
        self._patch({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "normal"}}})
        wanted = (commit, sync_status, "Healthy", "Succeeded")
        try:
            wait_for(f"the state {wanted}", lambda: self._read_state() == wanted, _SYNC_SECONDS, every_seconds=5)
        except AssertionError as error:
            status = self.read().get("status", {})
            error.add_note(f"State: {self._read_state()}. Conditions: {status.get('conditions')}")
            error.add_note(f"Last sync: {status.get('operationState', {}).get('message')}")
            error.add_note(f"Out of sync: {self.list_out_of_sync()}")
            raise

    def start_pruning_sync(self, commit: str) -> None:
        """Requests the operation that `argocd app sync --prune` requests through Argo CD's API server."""
        options = self.read()["spec"]["syncPolicy"]["syncOptions"]
        self._patch({"operation": {"sync": {"revision": commit, "prune": True, "syncOptions": options}}})

    def list_out_of_sync(self) -> list[str]:
        resources = self.read().get("status", {}).get("resources", [])
        return [f"{obj['kind']}/{obj['name']}" for obj in resources if obj.get("status") == "OutOfSync"]

    def _read_state(self) -> tuple[str, ...]:
        """Returns the commit, the sync status, the health and the last sync's result, or nothing while it is busy."""
        application = self.read()
        status = application.get("status", {})
        is_busy = "operation" in application or "argocd.argoproj.io/refresh" in application["metadata"]["annotations"]
        if is_busy or "operationState" not in status:
            return ()
        sync = status["sync"]
        return sync.get("revision"), sync["status"], status["health"]["status"], status["operationState"]["phase"]

    def _patch(self, patch: Json) -> None:
        self.shell.kubectl(
            "patch", "application", self.name, _NAMESPACE, "--type=merge", f"--patch={json.dumps(patch)}"
        )


@contextmanager
def running_argocd(shell: Shell, folder: Path) -> Iterator[None]:
    """Installs Argo CD, and runs it during the block. ``folder`` gets its logs and its clones of repositories."""
    if platform.machine() != "x86_64":
        pytest.skip("Argo CD is pinned only for x86-64")
    _install_configuration(shell)
    redis = f"--redis={_start_redis(shell)}"
    with (
        _running_server(shell, folder, "repo-server", redis, "--address=127.0.0.1"),
        _running_server(shell, folder, "application-controller", redis, _NAMESPACE, "--repo-server=127.0.0.1:8081"),
    ):
        yield


def _install_configuration(shell: Shell) -> None:
    shell.kubectl("create", "namespace", "argocd")
    for kind in ("Application", "AppProject"):
        definition = json.dumps(_build_definition(kind))
        shell.kubectl("create", "--filename=-", stdin=definition)
        shell.kubectl("wait", "--for=condition=Established", "--timeout=5m", "--filename=-", stdin=definition)
    labels = {"app.kubernetes.io/part-of": "argocd"}
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "argocd-cm", "labels": labels}}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "argocd-secret", "labels": labels},
        "stringData": {"server.secretkey": token_hex()},
    }
    for obj in (settings, secret, _DEFAULT_PROJECT):
        shell.kubectl("create", _NAMESPACE, "--filename=-", stdin=json.dumps(obj))


def _build_definition(kind: str) -> Json:
    """Returns a CRD that accepts any field, because the package lacks Argo CD's own."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.argoproj.io"},
        "spec": {
            "group": "argoproj.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
        },
    }


def _start_redis(shell: Shell) -> str:
    """Starts Argo CD's cache, and returns its address."""
    options = ("--protected-mode", "no", "--save", "")
    shell.kubectl("run", "redis", _NAMESPACE, f"--image={find_lab_image('redis')}", "--", *options)
    shell.kubectl("wait", "pod/redis", _NAMESPACE, "--for=condition=Ready", "--timeout=5m")
    return f"{shell.get('pods', 'redis', namespace='argocd')['status']['podIP']}:6379"


@contextmanager
def _running_server(shell: Shell, folder: Path, name: str, *options: str) -> Iterator[None]:
    """Runs a server in a node's network namespace, because its metrics port listens on all addresses."""
    program = conda.ensure_installed(Cache(get_cache_root()), _PACKAGE) / "bin" / "argocd"
    command = ["nsenter", f"--net={NAMED_NAMESPACES / NODES['dev'][0].namespace}", program, *options]
    variables = {
        "ARGOCD_BINARY_NAME": f"argocd-{name}",
        "ARGOCD_FAKE_IN_CLUSTER": "true",
        "ARGOCD_GPG_ENABLED": "false",
        "KUBECONFIG": shell.environment["KUBECONFIG"],
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "TMPDIR": str(folder),
    }
    with (
        (folder / f"{name}.log").open("w") as log,
        subprocess.Popen(command, env=variables, cwd=folder, stdout=log, stderr=log) as process,
    ):
        try:
            yield
        finally:
            process.kill()
