"""Tests which cluster a provider may reach. tests/cluster/test_contexts.py uses the real engine and two clusters."""

import asyncio
import subprocess
from typing import Any
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest

from infra.library.engine.errors import SettingsError
from infra.library.engine.state import read_resources
from infra.library.kubernetes import cluster_identity
from infra.library.kubernetes.api import ClusterReadError, MissingContextError
from infra.library.kubernetes.live import LiveCluster

PROVIDERS = "urn:pulumi:dev::shop::pulumi:providers:kubernetes::"


def deployed(provider: str = "default_4_34_2", provider_id: str = "1", **inputs: Any) -> dict[str, Any]:
    outputs = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "uid": "own"}}
    namespace = {"urn": "shop", "type": "kubernetes:core/v1:Namespace", "provider": f"{PROVIDERS}{provider}::1"}
    resources = {"urn": PROVIDERS + provider, "id": provider_id, "inputs": inputs}, namespace | {"outputs": outputs}
    return {resource["urn"]: resource for resource in resources}


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    """Reads a cluster that has a namespace of the same name as the stack's."""
    monkeypatch.setattr(LiveCluster, "get", read := AsyncMock(return_value={"metadata": {"uid": "twin"}}))
    monkeypatch.setattr(LiveCluster, "find_address", AsyncMock())
    monkeypatch.setenv("KUBECONFIG", "ambient")
    return read


def check(state: dict[str, Any] | None, provider: str = "", **settings: Any) -> None:
    resource = Mock(urn=Mock(future=AsyncMock(return_value=PROVIDERS + provider))) if provider else None
    asyncio.run(cluster_identity.require_deployed_cluster(LiveCluster(**settings), resource, state))


@pytest.mark.parametrize(
    ("state", "settings"),
    [
        (deployed(), {}),
        (deployed(context="dev"), {"context": "prod"}),
        (deployed(kubeconfig="file"), {"kubeconfig": "file"}),
        (deployed("mine", kubeconfig="of-a-colleague"), {"provider": "mine", "kubeconfig": "ambient"}),
    ],
)
def test_only_the_deployed_cluster_is_accepted(read: AsyncMock, state: Any, settings: Any) -> None:
    with pytest.raises(SettingsError, match="deployed to another cluster"):
        check(state, **settings)
    read.return_value = {"metadata": {"uid": "own"}}
    check(state, **settings)


@pytest.mark.parametrize(
    ("state", "settings"),
    [
        pytest.param({}, {}, id="new stack"),
        pytest.param(deployed(), {"provider": "second"}, id="new provider"),
        pytest.param(deployed("mine", kubeconfig="old"), {"provider": "mine", "kubeconfig": "new"}, id="planned move"),
        pytest.param(deployed("mine", "2", kubeconfig="new"), {"provider": "mine", "kubeconfig": "new"}, id="move"),
        pytest.param(deployed(clusterIdentifier="old"), {"identifier": "new"}, id="new identifier"),
        pytest.param(deployed(), {"may_differ_from_provider": True}, id="inline program"),
    ],
)
def test_provider_may_reach_a_new_cluster(read: AsyncMock, state: Any, settings: Any) -> None:
    check(state, **settings)
    read.assert_not_called()


def test_unreadable_cluster_gets_a_warning(read: AsyncMock, monkeypatch: pytest.MonkeyPatch) -> None:
    read.side_effect = ClusterReadError("403")
    monkeypatch.setattr(pulumi.log, "warn", warn := Mock())
    check(deployed())
    warn.assert_called_once_with("Cannot check whether the stack is deployed to this cluster: 403.")


@pytest.mark.usefixtures("read")
@pytest.mark.parametrize(("export", "warns"), [(FileNotFoundError(), True), ([Mock(stdout="{}")], False)])
def test_failed_export_gets_a_warning_unlike_a_new_stack(
    monkeypatch: pytest.MonkeyPatch, export: Any, warns: bool
) -> None:
    monkeypatch.setattr(subprocess, "run", Mock(side_effect=export))
    monkeypatch.setattr(pulumi.log, "warn", warn := Mock())
    check(read_resources())
    assert ("cannot run `pulumi stack export`" in str(warn.call_args_list)) is warns


@pytest.mark.usefixtures("read")
def test_missing_context_is_refused_unless_the_program_may_create_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LiveCluster, "find_address", AsyncMock(side_effect=MissingContextError))
    for state, provider in (({}, ""), (None, ""), (deployed("mine"), "mine")):
        with pytest.raises(SettingsError, match="rename-context YOUR_CONTEXT dev"):
            check(state, provider, context="dev")
    check({}, "mine", context="dev")
