"""Reads a provider's cluster through kubectl. The provider itself can only read objects that are known to exist."""

import asyncio
import json
import os
import shutil
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pulumi

from ._kubeconfig import kubectl_options

Object = dict[str, Any]

UPSERT_VARIABLE = "PULUMI_K8S_UPSERT_EXISTING_OBJECTS"
_SECONDS = 60
_THREADS = ThreadPoolExecutor(max_workers=32, thread_name_prefix="kubectl")
"""A hook must not use the event loop's own threads. All of them can be busy with registrations that wait for hooks."""
_CLUSTER_SETTINGS = ("kubeconfig", "context", "cluster", "renderYamlToDirectory")


class KubectlError(Exception):
    """kubectl is missing or has failed."""


@dataclass(frozen=True, kw_only=True)
class LiveCluster:
    """The cluster of a Kubernetes provider."""

    kubeconfig: str = field(default="", repr=False)
    context: str = ""
    cluster: str = ""
    renders_files: bool = False
    upserts: bool = False
    """Whether the provider overwrites an existing object instead of failing."""

    @classmethod
    def from_default_provider(cls) -> "LiveCluster":
        return cls._from_settings(_get_default_setting)

    @classmethod
    async def from_provider(cls, provider: pulumi.ProviderResource | None) -> "LiveCluster | None":
        """Returns the provider's cluster, or None if it has none, or if a preview does not know it yet."""
        if provider is None:
            return cls.from_default_provider()
        if (setting := await _read_settings(provider)) is None:
            return None
        cluster = cls._from_settings(setting)
        return cluster if cluster.is_configured else None

    @classmethod
    def _from_settings(cls, setting: Callable[[str], Any]) -> "LiveCluster":
        return cls(
            kubeconfig=setting("kubeconfig") or "",
            context=setting("context") or "",
            cluster=setting("cluster") or "",
            renders_files=bool(setting("renderYamlToDirectory")),
            upserts=str(setting("upsertExistingObjects") or os.environ.get(UPSERT_VARIABLE)).lower() == "true",
        )

    @property
    def is_configured(self) -> bool:
        """Whether the provider talks to a cluster. Without any configuration, kubectl would try localhost."""
        files = (os.environ.get("KUBECONFIG") or "~/.kube/config").split(os.pathsep)
        is_ambient = os.environ.get("KUBERNETES_SERVICE_HOST") or any(Path(f).expanduser().is_file() for f in files)
        return not self.renders_files and bool(self.kubeconfig or is_ambient)

    async def get(self, resource: str, name: str, namespace: str = "") -> Object | None:
        """Returns an object, or None if it or its type does not exist. Raises ``KubectlError``."""
        options = ("--ignore-not-found", "--show-managed-fields", "--output=json", f"--namespace={namespace}")
        try:
            found = await self.run_kubectl("get", *options, "--", resource, name)
        except KubectlError as error:
            if "doesn't have a resource type" in str(error):
                return None
            raise
        return json.loads(found) if found.strip() else None

    async def run_kubectl(self, *arguments: str, seconds: float = _SECONDS) -> str:
        """Returns kubectl's output. Raises ``KubectlError``."""
        if not has_kubectl():
            raise KubectlError("kubectl is not on PATH. Install it")
        with kubectl_options(self.kubeconfig, self.context, cluster=self.cluster) as options:
            command = ["kubectl", *options, *arguments]
            return await asyncio.wrap_future(_THREADS.submit(_run_subprocess, command, seconds))


def _get_default_setting(key: str) -> Any:
    return pulumi.runtime.get_config(f"kubernetes:{key}")


async def _read_settings(provider: pulumi.ProviderResource | None) -> Callable[[str], Any] | None:
    """Returns a function that looks up the provider's settings, or None if a preview does not know them yet."""
    if provider is None:
        return _get_default_setting
    if not await pulumi.Output.from_input(getattr(provider, "kubeconfig", None)).is_known():
        return None
    # The SDK's provider class does not expose its settings, but the engine has them.
    found = await pulumi.runtime.invoke_async("pulumi:pulumi:getResource", {"urn": provider.urn})
    return dict(found["state"]).get


async def are_different_clusters(*providers: pulumi.ProviderResource | None) -> bool:
    """Returns False if the providers' settings or API servers are the same, or if a preview does not know them."""
    known = [setting for provider in providers if (setting := await _read_settings(provider))]
    if len({tuple(map(setting, _CLUSTER_SETTINGS)) for setting in known}) < 2:
        return False
    clusters = [LiveCluster._from_settings(setting) for setting in known]
    if not all(cluster.is_configured for cluster in clusters):
        return True
    show_server = ("config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}")
    try:
        return len({await cluster.run_kubectl(*show_server) for cluster in clusters}) > 1
    except KubectlError:
        return True


def has_kubectl() -> bool:
    return shutil.which("kubectl") is not None


def _run_subprocess(command: list[str], seconds: float) -> str:
    try:
        done = subprocess.run(command, input="", capture_output=True, encoding="utf-8", timeout=seconds, check=False)
    except subprocess.TimeoutExpired:
        raise KubectlError(f"kubectl did not finish within {seconds:g} s") from None
    if done.returncode:
        raise KubectlError(done.stderr.strip().rpartition("\n")[2])
    return done.stdout
