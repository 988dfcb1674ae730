"""Tests the kubectl wrapper with a script that reproduces the real kubectl's output."""

import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from eco2._engine.kubectl import ClusterClient, Forbidden, Unreachable

Kubectl = Callable[..., Path]


@pytest.fixture
def kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Kubectl:
    monkeypatch.setenv("PATH", str(tmp_path))

    def says(output: str = "", errors: str = "", code: int = 1) -> Path:
        script = tmp_path / "kubectl"
        calls = tmp_path / "calls"
        lines = [f'echo "$@" >> {calls}', f"echo {shlex.quote(output)}", f"echo {shlex.quote(errors)} >&2"]
        script.write_text("\n".join(["#!/bin/sh", *lines, f"exit {code}"]))
        script.chmod(0o755)
        return calls

    return says


def test_reads_are_cached_and_use_stack_context(kubectl: Kubectl) -> None:
    calls = kubectl('{"items": [{}]}', code=0)
    cluster = ClusterClient("staging", "kube/config", Path("/project"))
    assert cluster.items("nodes") == cluster.items("nodes") == [{}]
    [call] = calls.read_text().splitlines()
    assert call.startswith("--context=staging --kubeconfig=/project/kube/config get nodes")


@pytest.mark.parametrize("has_kubeconfig", [False, True])
def test_pod_without_a_kubeconfig_gets_no_option_that_disables_its_login(
    kubectl: Kubectl, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_kubeconfig: bool
) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    if has_kubeconfig:
        (tmp_path / "config").touch()
    calls = kubectl("{}", code=0)
    cluster = ClusterClient()
    cluster.read("version")
    cluster.get_raw("/path")
    cluster.has_permission("create", "namespaces")
    assert ["--request-timeout" in call for call in calls.read_text().splitlines()] == [has_kubeconfig] * 3
    assert (cluster.get_context_name() == "in-cluster") != has_kubeconfig


def test_inline_kubeconfig_uses_temporary_file() -> None:
    with ClusterClient(kubeconfig="users:\n- token: hidden\n").command() as [_, option]:
        file = Path(option.removeprefix("--kubeconfig="))
        assert "hidden" in file.read_text()
        assert file.parent.stat().st_mode & 0o077 == 0
    assert not file.exists()


@pytest.mark.parametrize(
    "errors",
    ['Error from server (NotFound): queues "a" not found', 'error: the server doesn\'t have a resource type "queues"'],
)
def test_missing_object_returns_none(kubectl: Kubectl, errors: str) -> None:
    kubectl(errors=errors)
    assert ClusterClient().get("queues", "a") is None


@pytest.mark.parametrize(
    ("errors", "kind", "message"),
    [
        ("Error from server (Forbidden): nodes is forbidden", Forbidden, "nodes is forbidden"),
        ("E1226 memcache.go:265] retry\nThe connection to the server was refused", Unreachable, "says: The connection"),
        ("error: You must be logged in to the server (Unauthorized)", Unreachable, "says: You must be logged in"),
    ],
)
def test_forbidden_is_distinguished_from_unreachable(
    kubectl: Kubectl, errors: str, kind: type[Exception], message: str
) -> None:
    kubectl(errors=errors)
    with pytest.raises(kind, match=message):
        ClusterClient().items("nodes")
    with pytest.raises(kind):
        ClusterClient().has_permission("create", "namespaces")


def test_raw_path_is_read_without_an_output_format(kubectl: Kubectl) -> None:
    """kubectl refuses --raw together with --output."""
    calls = kubectl('{"issuer": "a"}', code=0)
    assert ClusterClient().get_raw("/path") == {"issuer": "a"}
    assert "--output" not in calls.read_text()
    kubectl("<html>", code=0)
    with pytest.raises(Unreachable, match="/path is not a JSON object"):
        ClusterClient().get_raw("/path")


def test_denied_permission_check_returns_false(kubectl: Kubectl) -> None:
    kubectl("no", "Warning: resource 'namespaces' is not namespace scoped")
    assert not ClusterClient().has_permission("create", "namespaces")


def test_missing_kubectl_is_reported(kubectl: Kubectl) -> None:
    with pytest.raises(Unreachable, match="kubectl is not installed"):
        ClusterClient().get_context_name()
