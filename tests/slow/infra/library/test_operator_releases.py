"""Tests that the stack can install newer releases of RabbitMQ's operators, or use existing installations of them."""

import base64
from pathlib import Path
from typing import Any

import pytest

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.cluster import Cluster, Images, Operators
from infra.library.kubernetes.manifests import ManifestError, digest
from infra.library.kubernetes.operators import WEBHOOK_KINDS, adapted, topology_operator_args
from infra.library.kubernetes.releases import MetricsEndpoint
from infra.library.rabbitmq.component import RabbitMQ
from infra.library.rabbitmq.operators import DEFAULT_RELEASES, load_releases
from tests.common.infra.operators import container, env
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import Recording, record
from tests.common.stacks import CLUSTER_OPERATOR, PINNED, run_stack

CLUSTER = "rabbitmq-cluster-operator"
TOPOLOGY = "messaging-topology-operator"
NEW_CLUSTER = CLUSTER_OPERATOR.with_name("cluster-operator-2.22.yaml")
NEW_TOPOLOGY = CLUSTER_OPERATOR.with_name("topology-operator-1.20.yaml")
NEWEST = {
    "clusterOperatorManifest": str(NEW_CLUSTER),
    "clusterOperatorManifestSha256": digest(NEW_CLUSTER.read_bytes()),
    "topologyOperatorManifest": str(NEW_TOPOLOGY),
    "topologyOperatorManifestSha256": digest(NEW_TOPOLOGY.read_bytes()),
}


@pytest.fixture
def newest() -> Recording:
    return run_stack("dev", **NEWEST, workerScaling="keda")


@pytest.fixture
def with_cert_manager() -> Recording:
    return run_stack("dev", **NEWEST, topologyWebhooks=True)


@pytest.fixture
def existing_operators() -> Recording:
    return run_stack("dev", rabbitmqOperators="existing", topologyOperatorVersion="1.20.1", workerScaling="keda")


def operators(folder: Path, before: str = "", after: str = "") -> Operators:
    """Returns the newest releases, with one replacement in the topology operator's manifest."""
    file = folder / "topology.yaml"
    assert before in NEW_TOPOLOGY.read_text()
    file.write_text(NEW_TOPOLOGY.read_text().replace(before, after))
    return Operators(
        cluster_manifest=str(NEW_CLUSTER),
        cluster_sha256=digest(NEW_CLUSTER.read_bytes()),
        topology_manifest=str(file),
        topology_sha256=digest(file.read_bytes()),
    )


def open_ports(stack: Recording, policy: str, direction: str) -> set[int]:
    rules = stack.one("NetworkPolicy", policy).spec.get(direction, ())
    return {port["port"] for rule in rules for port in rule["ports"]}


def scrape_endpoint(stack: Recording, operator: str) -> tuple[int, dict[str, Any]]:
    (port,) = stack.one("Service", f"{operator}-metrics").spec["ports"]
    (endpoint,) = stack.one("ServiceMonitor", operator).spec["endpoints"]
    return port["targetPort"], endpoint


def test_default_releases_match_manifests() -> None:
    assert load_releases(PINNED.operators) == DEFAULT_RELEASES


@pytest.mark.parametrize(
    ("flags", "metrics"),
    [
        ('"--metrics-bind-address=:9000", --metrics-secure', MetricsEndpoint(port=9000, is_secure=True)),
        ('"--metrics-bind-address=0.0.0.0:8443"', MetricsEndpoint(port=8443, is_secure=True)),
        ('"--metrics-bind-address=:8443", --metrics-secure=false', MetricsEndpoint(port=8443)),
        ('"--metrics-bind-address=:8080"', MetricsEndpoint(port=8080)),
    ],
)
def test_metrics_port_and_scheme_follow_flags(flags: str, metrics: MetricsEndpoint, tmp_path: Path) -> None:
    changed = operators(tmp_path, '"--metrics-bind-address=:8443", --metrics-secure', flags)
    assert load_releases(changed).topology.metrics == metrics


@pytest.mark.parametrize("address", ["0", "127.0.0.1:8443"])
def test_metrics_that_prometheus_cannot_reach_are_refused(address: str, tmp_path: Path) -> None:
    with pytest.raises(ManifestError, match=f"topologyOperatorManifest: .*--metrics-bind-address={address}"):
        load_releases(operators(tmp_path, "address=:8443", f"address={address}"))


def test_secure_operator_without_probes_gets_tcp_probe(tmp_path: Path) -> None:
    changed = operators(tmp_path, "readinessProbe: {httpGet: {path: /readyz, port: 8081}}", "")
    (deployment,) = (obj for obj in adapted(topology_operator_args(changed, Images())) if obj["kind"] == "Deployment")
    assert deployment["spec"]["template"]["spec"]["containers"][0]["readinessProbe"].tcp_socket.port == 8443


@pytest.mark.parametrize(("operator", "port"), [(CLUSTER, 8080), (TOPOLOGY, 8443)])
def test_probes_monitors_and_policies_follow_the_manifest(newest: Recording, operator: str, port: int) -> None:
    probe = container(newest, operator)["readinessProbe"]
    assert probe == {"httpGet": {"path": "/readyz", "port": 8081}, "timeoutSeconds": 3}
    assert scrape_endpoint(newest, operator)[0] == port
    assert open_ports(newest, operator, "ingress") == {port}


def test_secure_metrics_use_least_privilege_token(newest: Recording) -> None:
    assert "scheme" not in scrape_endpoint(newest, CLUSTER)[1]
    _, endpoint = scrape_endpoint(newest, TOPOLOGY)
    assert (endpoint["scheme"], endpoint["tlsConfig"]) == ("https", {"insecureSkipVerify": True})
    token = newest.one("Secret", endpoint["authorization"]["credentials"]["name"], "rabbitmq-system")
    account = token.metadata["annotations"]["kubernetes.io/service-account.name"]
    bindings = newest.of_kind("ClusterRoleBinding")
    (binding,) = (binding for binding in bindings if binding.inputs["subjects"][0]["name"] == account)
    role = newest.one("ClusterRole", binding.inputs["roleRef"]["name"])
    assert role.inputs["rules"] == [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]


@pytest.mark.parametrize("operator", [CLUSTER, TOPOLOGY])
def test_by_default_no_release_needs_cert_manager(newest: Recording, operator: str) -> None:
    assert not [resource for kind in WEBHOOK_KINDS for resource in newest.of_kind(kind)]
    assert not [resource for resource in newest.of_kind("Service") if resource.name.endswith("webhook-service")]
    assert "volumes" not in newest.one("Deployment", operator).spec["template"]["spec"]
    assert not [flag for flag in container(newest, operator).get("args", ()) if "cert" in flag]
    assert env(newest, operator)["ENABLE_WEBHOOKS"] == "false"


def test_with_cert_manager_webhooks_are_reachable_and_metrics_are_verified(with_cert_manager: Recording) -> None:
    for operator, metrics in ((CLUSTER, 8080), (TOPOLOGY, 8443)):
        assert open_ports(with_cert_manager, operator, "ingress") == {metrics, 9443}
        assert env(with_cert_manager, operator)["ENABLE_WEBHOOKS"] == "true"
    assert scrape_endpoint(with_cert_manager, TOPOLOGY)[1]["tlsConfig"] == {
        "ca": {"secret": {"name": "metrics-server-cert", "key": "ca.crt"}},
        "serverName": "messaging-topology-controller-metrics-service.rabbitmq-system.svc",
    }


def test_operators_share_no_issuer_and_no_secret(with_cert_manager: Recording) -> None:
    certificates = [certificate.spec for certificate in with_cert_manager.of_kind("Certificate")]
    assert len({certificate["secretName"] for certificate in certificates}) == len(certificates) == 3
    issuers = {issuer.metadata["name"] for issuer in with_cert_manager.of_kind("Issuer")}
    assert {certificate["issuerRef"]["name"] for certificate in certificates} == issuers
    assert "selfsigned-issuer" not in issuers, "the Issuer's name collides with that of topology operator 1.16"


def test_operator_does_not_depend_on_its_own_service(with_cert_manager: Recording) -> None:
    for operator in (CLUSTER, TOPOLOGY):
        needed = with_cert_manager.dependencies_of(with_cert_manager.one("Deployment", operator))
        assert not [resource.name for resource in needed if resource.type.endswith(":Service")]


def test_only_a_newer_cluster_operator_reaches_the_management_api(dev: Recording, newest: Recording) -> None:
    assert open_ports(newest, CLUSTER, "egress") - open_ports(dev, CLUSTER, "egress") == {15672}
    assert CLUSTER in str(newest.one("NetworkPolicy", "rabbitmq").spec["ingress"])
    assert CLUSTER not in str(dev.one("NetworkPolicy", "rabbitmq").spec["ingress"])


def test_library_policies_follow_operator_manifests(tmp_path: Path) -> None:
    stack = record(lambda: RabbitMQ("shop", cluster=Cluster(operators=operators(tmp_path))))
    assert 15672 in open_ports(stack, f"{CLUSTER}-shared", "egress")


@pytest.mark.parametrize("fixture", ["newest", "existing_operators"])
def test_clients_use_imported_secret_since_operator_1_20(fixture: str, request: pytest.FixtureRequest) -> None:
    stack: Recording = request.getfixturevalue(fixture)
    passwords = set()
    for user in stack.of_kind("User"):
        login = stack.one("Secret", user.spec["importCredentialsSecret"]["name"], user.metadata["namespace"])
        assert login.metadata["labels"]["rabbitmq.com/topology-operator"] == "true"
        passwords.add(base64.b64decode(login.inputs["data"]["password"]))
    assert len(passwords) == len(stack.of_kind("User")) > 1
    assert "-user-credentials" not in str(
        [resource.inputs for resource in stack.resources if resource.type.startswith("kubernetes:")]
    )


def test_users_survive_upgrade_to_1_20_and_are_recreated_on_downgrade(dev: Recording, newest: Recording) -> None:
    for kind in ("User", "Permission"):
        old = dev.one(kind, "scan-api")
        new = newest.one(kind, "scan-api")
        (added,) = new.metadata["annotations"].keys() - old.metadata["annotations"].keys()
        assert (old.urn, old.spec, new.replaced_on) == (new.urn, new.spec, set())
        assert (old.replaced_on, old.deleted_first) == ({f'metadata.annotations["{added}"]'}, True)


@pytest.mark.parametrize("fixture", ["newest", "with_cert_manager", "existing_operators"])
def test_policy_pack_accepts_the_newest_operators(fixture: str, request: pytest.FixtureRequest) -> None:
    assert violations_by_rule(as_stack(request.getfixturevalue(fixture)), "dev") == {}


def test_truncated_numeric_version_is_rejected() -> None:
    with pytest.raises(SettingsError, match=r"such as 1\.20\.1.*'1\.2'"):
        Operators(topology_version="1.2")


@pytest.mark.parametrize(("tag", "is_legacy"), [("4.1.3", True), ("4.2.3", True), ("4.2.4", False), ("4.2", False)])
def test_older_brokers_get_the_legacy_startup_probe(tag: str, is_legacy: bool) -> None:
    cluster = Cluster(images=Images(rabbitmq=f"rabbitmq:{tag}-management"))
    stack = record(lambda: RabbitMQ("shop", cluster=cluster, install_operators=False))
    annotations = stack.one("RabbitmqCluster", "shop").metadata["annotations"]
    assert ("rabbitmq.com/legacy-startup-probe" in annotations) == is_legacy
