"""Tests how the hooks log in to a cluster and read it. tests/cluster/test_ownership.py uses a real API server."""

import asyncio
import base64
import json
import ssl
import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
import yaml

from infra.library.kubernetes import api, live, login, rollout
from infra.library.kubernetes.api import ClusterReadError
from infra.library.kubernetes.live import LiveCluster
from infra.library.kubernetes.ownership import Declared
from infra.library.kubernetes.rollout import wait_for_rollout
from tests.certificates import Authority
from tests.common.platforms import closed_port
from tests.common.servers import ScriptedApi

TOKEN = "unreal-token"
NAMESPACE = {"metadata": {"name": "shop"}}
DEPLOYMENT = "/apis/apps/v1/namespaces/shop/deployments/web"
DISCOVERY = {
    "/api/v1": {"resources": [{"name": "namespaces", "kind": "Namespace", "namespaced": False}]},
    "/apis": {"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1"}]}]},
    "/apis/apps/v1": {
        "resources": [
            {"name": "deployments/status", "kind": "Deployment", "namespaced": True},
            {"name": "deployments", "kind": "Deployment", "namespaced": True},
        ]
    },
}
PLUGIN = """
import json, os, pathlib, sys
request, calls = json.loads(os.environ["KUBERNETES_EXEC_INFO"]), pathlib.Path(sys.argv[1])
calls.write_text(calls.read_text() + "+")
status = {"token": os.environ["PREFIX"] + calls.read_text()}
print(json.dumps({"apiVersion": request["apiVersion"], "kind": "ExecCredential", "status": status}))
"""


class Server(ScriptedApi):
    """An API server that accepts one token."""

    def __init__(self, authority: Authority) -> None:
        super().__init__(self._respond)
        self.token = TOKEN
        self.objects = {**DISCOVERY, "/api/v1/namespaces/shop": NAMESPACE}
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        issued = authority.issue("api.example")
        tls.load_cert_chain(issued.certificate, issued.key)
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.cluster = {
            "server": self.url.replace("http:", "https:"),
            "tls-server-name": "api.example",
            "certificate-authority-data": base64.b64encode(authority.certificate.read_bytes()).decode(),
        }

    def _respond(self, path: str) -> tuple[int, object]:
        if self.headers[-1]["Authorization"] != f"Bearer {self.token}":
            return 401, {}
        return (200, self.objects[path]) if path in self.objects else (404, {})

    def kubeconfig(self, user: dict | None = None, name: str = "main") -> dict:
        return {
            "current-context": name,
            "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": "shop"}}],
            "clusters": [{"name": name, "cluster": self.cluster}],
            "users": [{"name": name, "user": user or {"token": TOKEN}}],
        }


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority.create(tmp_path_factory.mktemp("tls") / "ca")


@pytest.fixture
def server(authority: Authority, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Server]:
    monkeypatch.setattr(api, "PAUSES", (0, 0))
    monkeypatch.setattr(live, "has_engine", lambda: True)
    monkeypatch.setenv("HOME", str(tmp_path))
    for variable in ("KUBECONFIG", "KUBERNETES_SERVICE_HOST"):
        monkeypatch.delenv(variable, raising=False)
    with Server(authority) as running:
        yield running


def connect(kubeconfig: object = "", **settings: str) -> LiveCluster:
    return LiveCluster.from_settings({"kubeconfig": kubeconfig, **settings}.get)


def read_namespace(cluster: LiveCluster) -> object:
    return asyncio.run(cluster.get("Namespace.v1.", "shop"))


@pytest.mark.parametrize("form", ["mapping", "json", "yaml", "path"])
def test_every_form_of_kubeconfig_is_read(server: Server, tmp_path: Path, form: str) -> None:
    content = server.kubeconfig()
    (tmp_path / "file").write_text(yaml.safe_dump(content))
    forms = {"mapping": content, "json": json.dumps(content, indent="\t"), "yaml": yaml.safe_dump(content)}
    assert read_namespace(connect(forms.get(form, "~/file"))) == NAMESPACE


def test_first_ambient_file_wins_and_paths_start_at_their_file(server: Server, tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys/token").write_text(f"{TOKEN}\n")
    (tmp_path / "first").write_text("current-context: main")
    (tmp_path / "empty").touch()
    (tmp_path / "keys/second").write_text(
        json.dumps(server.kubeconfig({"tokenFile": "token"}) | {"current-context": "other"})
    )
    names = ("missing", "empty", "first", "keys/second")
    monkeypatch.setenv("KUBECONFIG", ":".join(str(tmp_path / name) for name in names))
    assert read_namespace(connect()) == NAMESPACE


def test_provider_settings_override_context_and_cluster(server: Server) -> None:
    content = server.kubeconfig() | {"current-context": "missing"}
    content["clusters"][0]["name"] = "chosen"
    assert read_namespace(connect(content, context="main", cluster="chosen")) == NAMESPACE
    with pytest.raises(ClusterReadError, match="has no context 'missing'"):
        read_namespace(connect(content))


@pytest.mark.parametrize(("version", "cluster_info"), [("v1beta1", False), ("v1beta1", True), ("v1", False)])
def test_credential_plugin_runs_once_per_token(
    server: Server, tmp_path: Path, version: str, cluster_info: bool
) -> None:
    (calls := tmp_path / "calls").touch()
    plugin = {
        "apiVersion": f"client.authentication.k8s.io/{version}",
        "command": sys.executable,
        "args": ["-c", PLUGIN, str(calls)],
        "env": [{"name": "PREFIX", "value": TOKEN}],
        "provideClusterInfo": cluster_info,
    }
    cluster = connect(server.kubeconfig({"exec": plugin}))

    async def read_in_parallel() -> list[object]:
        return await asyncio.gather(*(cluster.get("namespaces", "shop") for _ in range(3)))

    for count in ("+", "++"):
        server.token = TOKEN + count
        assert asyncio.run(read_in_parallel()) == [NAMESPACE] * 3
        assert calls.read_text() == count


def test_failed_credential_plugin_is_named(server: Server) -> None:
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "false", "env": None}
    with pytest.raises(ClusterReadError, match="the credential plugin false has failed"):
        read_namespace(connect(server.kubeconfig({"exec": plugin})))
    assert not server.headers


def test_openid_token_and_impersonation_are_sent(server: Server) -> None:
    user = {"auth-provider": {"name": "oidc", "config": {"id-token": TOKEN}}, "as": "me", "as-groups": ["a", "b"]}
    assert read_namespace(connect(server.kubeconfig(user))) == NAMESPACE
    assert server.headers[-1]["Impersonate-User"] == "me"
    assert server.headers[-1].get_all("Impersonate-Group") == ["a", "b"]


@pytest.mark.filterwarnings("error::urllib3.exceptions.InsecureRequestWarning")
def test_token_is_not_sent_to_an_unverified_server(server: Server) -> None:
    del server.cluster["certificate-authority-data"]
    with pytest.raises(ClusterReadError, match="CERTIFICATE_VERIFY_FAILED"):
        read_namespace(connect(server.kubeconfig()))
    assert not server.headers
    server.cluster["insecure-skip-tls-verify"] = True
    assert read_namespace(connect(server.kubeconfig())) == NAMESPACE


def test_module_that_hides_the_client_is_reported(server: Server, monkeypatch) -> None:
    monkeypatch.delitem(sys.modules, login.__name__)
    monkeypatch.setitem(sys.modules, "kubernetes.client", None)
    with pytest.raises(ClusterReadError, match="rename any module"):
        read_namespace(connect(server.kubeconfig()))


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_kubeconfig_saved_on_windows_is_read(server: Server, tmp_path: Path, dump, encoding: str) -> None:
    file = tmp_path / "kubeconfig"
    file.write_text(dump(server.kubeconfig()), encoding, newline="\r\n")
    assert read_namespace(connect(str(file))) == NAMESPACE


def test_kubeconfig_in_cp949_is_refused_with_the_cause(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "kubeconfig"
    file.write_text(f"# 우리 것\n{yaml.safe_dump(server.kubeconfig())}", "cp949")
    with pytest.raises(ClusterReadError, match=f"{file} is not UTF-8"):
        read_namespace(connect(str(file)))


def test_errors_omit_credentials(server: Server) -> None:
    for kubeconfig in (f"users:\n- token: {TOKEN}: [", server.kubeconfig({"token": f"{TOKEN}\nmore"})):
        with pytest.raises(ClusterReadError, match="malformed") as raised:
            read_namespace(connect(kubeconfig))
        assert TOKEN not in str(raised.value)


@pytest.mark.parametrize(
    ("cluster", "address", "expected"),
    [
        ({}, "https://192.0.2.1", "http://proxy.example:3128"),
        ({}, "https://10.1.2.3", None),
        ({}, "https://127.0.0.1:6443", None),
        ({"proxy-url": "socks5://localhost:1080"}, "https://10.1.2.3", "socks5://localhost:1080"),
    ],
)
def test_proxy_is_chosen_as_the_provider_does(monkeypatch, cluster: dict, address: str, expected: str | None) -> None:
    monkeypatch.setenv("https_proxy", "proxy.example:3128")
    monkeypatch.setenv("no_proxy", "10.0.0.0/8")
    assert login.find_proxy(cluster, address) == expected


@pytest.mark.parametrize("scheme", ["http", "socks5"])
def test_unreachable_proxy_is_not_bypassed(server: Server, scheme: str) -> None:
    server.cluster["proxy-url"] = f"{scheme}://me:{TOKEN}@127.0.0.1:{closed_port()}"
    with pytest.raises(ClusterReadError, match="is unreachable") as raised:
        read_namespace(connect(server.kubeconfig()))
    assert TOKEN not in str(raised.value)


@pytest.mark.parametrize("resource", ["Deployment.v1.apps", "deployments.apps", "deployment"])
def test_resource_is_named_as_in_kubectl(server: Server, resource: str) -> None:
    cluster = connect(server.kubeconfig())
    assert asyncio.run(cluster.get(resource, "web")) is None
    server.objects[DEPLOYMENT] = {"kind": "Deployment"}
    assert asyncio.run(cluster.get(resource, "web")) == {"kind": "Deployment"}


def test_type_is_found_after_the_update_has_installed_it(server: Server) -> None:
    cluster = connect(server.kubeconfig())
    installed = server.objects.pop("/api/v1")
    assert read_namespace(cluster) is None
    server.objects["/api/v1"] = installed
    assert read_namespace(cluster) == NAMESPACE


@pytest.mark.parametrize(("uid", "expected"), [("first", True), ("second", False), (None, None)])
def test_clusters_with_two_addresses_are_compared_by_uid(server: Server, authority: Authority, uid, expected) -> None:
    server.objects["/api/v1/namespaces/kube-system"] = {"metadata": {"uid": "first"}}
    with Server(authority) as other:
        other.objects["/api/v1/namespaces/kube-system"] = {"metadata": {"uid": uid}}
        other.token = TOKEN if uid else "another"
        assert asyncio.run(connect(server.kubeconfig()).is_same_as(connect(other.kubeconfig()))) is expected


@pytest.mark.parametrize(
    "unfinished", [{"observedGeneration": 1}, {"updatedReplicas": 1}, {"replicas": 3}, {"availableReplicas": 1}]
)
def test_rollout_needs_all_new_pods_and_no_old_one(server: Server, monkeypatch, unfinished: dict) -> None:
    monkeypatch.setattr("infra.library.kubernetes.rollout.POLL_SECONDS", 0)
    status = {"observedGeneration": 2, "updatedReplicas": 2, "replicas": 2, "availableReplicas": 2}
    server.objects[DEPLOYMENT] = {"metadata": {"generation": 2}, "spec": {"replicas": 2}, "status": status}
    metadata = {"name": "web", "namespace": "shop", "annotations": {"pulumi.com/timeoutSeconds": "0"}}
    cluster = connect(server.kubeconfig())
    web = Declared("apps/v1", "Deployment", metadata)
    asyncio.run(wait_for_rollout(cluster, web))
    status.update(unfinished)
    with pytest.raises(pulumi.RunError, match="did not finish in time"):
        asyncio.run(wait_for_rollout(cluster, web))


def test_unreadable_rollout_only_warns(server: Server, monkeypatch) -> None:
    server.token = "another"
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    asyncio.run(wait_for_rollout(connect(server.kubeconfig()), Declared("apps/v1", "Deployment", {"name": "web"})))
    assert "Cannot confirm the rollout of Deployment web: the API server answered 401" in warnings[0]


def test_stateful_set_with_the_status_of_its_previous_version_is_not_rolled_out(monkeypatch) -> None:
    monkeypatch.setattr(rollout, "POLL_SECONDS", 0)
    status = {"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1}
    stale = {"metadata": {"name": "redis", "namespace": "shop", "generation": 2}, "spec": {"replicas": 1}}
    cluster = AsyncMock(**{"list_objects.return_value": []})
    cluster.get.side_effect = [stale | {"status": status}, stale | {"status": status | {"observedGeneration": 2}}]
    asyncio.run(wait_for_rollout(cluster, Mock(kind="StatefulSet", metadata=stale["metadata"])))
    assert [call.args[0] for call in cluster.get.await_args_list] == ["statefulsets.v1.apps"] * 2
