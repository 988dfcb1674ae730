"""Tests Redis with Sentinel: its resources, their order, and the in-place upgrade from a single Redis."""

from typing import Any

import pytest

from infra.library.checks import SettingsError
from infra.library.cluster import Cluster
from infra.library.stores.component import Redis
from tests.unit.conftest import Made, Recording, record, run_stack

PASSWORD = "not-a-real-password"
POD_NAME = "statefulset.kubernetes.io/pod-name"
KINDS = ("cache", "cache-sentinel")


def declared(name: str = "cache", **arguments: Any) -> Recording:
    usual: dict[str, Any] = {"password": PASSWORD, "clients": ["shop"], "high_availability": True}
    return record(lambda: Redis(name, **usual | arguments))


@pytest.fixture(scope="module")
def group() -> Recording:
    return declared()


@pytest.fixture(scope="module")
def single() -> Recording:
    return declared(high_availability=False)


@pytest.fixture(scope="module")
def high() -> Recording:
    return run_stack("prod", highAvailability=True)


def pod(made: Made) -> dict[str, Any]:
    spec: dict[str, Any] = made.spec["template"]["spec"]
    return spec


def env(made: Made) -> dict[str, str]:
    return {one["name"]: one.get("value", "") for one in pod(made)["containers"][0].get("env", ())}


def names(stack: Recording, kind: str) -> set[str]:
    return {made.metadata["name"] for made in stack.of_kind(kind)}


def admitted(stack: Recording, policy: str) -> set[tuple[str, int]]:
    return {
        (peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"], port["port"])
        for rule in stack.one("NetworkPolicy", policy).spec["ingress"]
        for peer in rule["from"]
        for port in rule["ports"]
    }


def test_nothing_that_would_replace_the_servers_of_a_single_redis_differs(group: Recording, single: Recording) -> None:
    before, after = (stack.one("StatefulSet", "cache") for stack in (single, group))
    assert before.urn == after.urn
    for key in ("selector", "serviceName", "volumeClaimTemplates", "podManagementPolicy"):
        assert before.spec.get(key) == after.spec.get(key), key
    assert (before.spec["replicas"], after.spec["replicas"]) == (1, 3)


def test_old_clients_are_kept_with_the_first_server_before_there_are_others(group: Recording) -> None:
    service, servers = group.one("Service", "cache"), group.one("StatefulSet", "cache")
    assert service.spec["selector"][POD_NAME] == "cache-0"
    assert service in group.needed_by(servers)
    assert group.one("StatefulSet", "cache-sentinel") in group.needed_by(servers)


def test_what_a_handover_needs_is_not_changed_by_the_way_back(group: Recording, single: Recording) -> None:
    """Pulumi applies updates first and deletions last."""
    [config] = [one for one in pod(group.one("StatefulSet", "cache"))["volumes"] if one["name"] == "config"]
    assert config["configMap"]["name"] not in names(single, "ConfigMap")
    assert {"cache.peers", "cache-sentinel.peers"} <= names(group, "NetworkPolicy") - names(single, "NetworkPolicy")


@pytest.mark.parametrize("kind", KINDS)
def test_each_pod_has_an_address_from_before_it_is_ready(kind: str, group: Recording) -> None:
    stateful_set = group.one("StatefulSet", kind)
    addresses = env(stateful_set)["SERVERS"].split() + env(stateful_set)["SENTINELS"].split()
    assert len(set(addresses)) == 6
    for address in addresses:
        name, port = address.split(".cache.svc:")
        service = group.one("Service", name)
        assert (service.spec["selector"][POD_NAME], service.spec["ports"][0]["port"]) == (name, int(port))
        assert service.spec["publishNotReadyAddresses"]
        assert "clusterIP" not in service.spec
        assert service.metadata["annotations"]["pulumi.com/skipAwait"] == "true", "its pod comes after it"


@pytest.mark.parametrize("kind", KINDS)
def test_a_node_or_a_drain_takes_one_pod_of_a_kind(kind: str, group: Recording) -> None:
    stateful_set = group.one("StatefulSet", kind)
    [apart] = pod(stateful_set)["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    budget = group.one("PodDisruptionBudget", kind).spec
    assert apart["labelSelector"] == budget["selector"] == stateful_set.spec["selector"]
    assert (apart["topologyKey"], budget["maxUnavailable"]) == ("kubernetes.io/hostname", 1)


@pytest.mark.parametrize("kind", KINDS)
def test_another_password_replaces_the_pods_and_is_in_none(kind: str, group: Recording) -> None:
    before, after = (one.one("StatefulSet", kind).spec for one in (group, declared(password="another-long-password")))
    assert before["template"]["metadata"]["annotations"] != after["template"]["metadata"]["annotations"]
    assert PASSWORD not in str([before, group.one("ConfigMap", "cache-scripts").inputs])


def test_the_repair_of_the_file_looks_where_the_servers_write(group: Recording) -> None:
    files = group.one("ConfigMap", "cache-scripts").inputs["data"]
    assert "appenddirname replicated\n" in files["redis.conf"]
    assert "folder=/data/replicated\n" in files["start.sh"]
    assert "AOF=/data/replicated\n" in files["server.sh"]


def test_only_clients_and_prometheus_are_let_in_from_outside(single: Recording) -> None:
    watched = declared(cluster=Cluster(prometheus_namespace="watch"))
    assert admitted(watched, "cache") == {("shop", 6379), ("watch", 9000)}
    assert admitted(watched, "cache-sentinel") == {("shop", 26379), ("watch", 9000)}
    assert len(watched.of_kind("ServiceMonitor")) == 2
    assert names(single, "NetworkPolicy") == {"default-deny", "dns", "cache"}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"name": "r" * 44}, "at most 43"),
        ({"namespace": "Cache"}, "namespace must be"),
        ({"clients": "shop"}, "clients must be a list"),
        ({"clients": [""]}, "Each of clients"),
        ({"password": "short"}, "16 or more"),
        ({"password": "with a blank in the middle"}, "16 or more"),
        ({"memory": "lots"}, "not a Kubernetes quantity"),
        ({"memory": "1Mi"}, "64Mi or more"),
        ({"memory": "2Gi"}, "twice memory"),
    ],
)
def test_a_wrong_argument_is_refused(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        declared(**arguments)


def test_every_client_of_eco2_is_told_of_the_sentinels_after_they_run(high: Recording, prod: Recording) -> None:
    clients = [made for made in high.of_kind("Deployment") if "REDIS_HOST" in env(made)]
    assert {made.metadata["name"] for made in clients} == {"scan-api", "scan-worker", "reward-worker", "authz"}
    servers = high.one("StatefulSet", "redis")
    for client in clients:
        assert env(client)["REDIS_SENTINELS"].split(",") == env(servers)["SENTINELS"].split()
        assert env(client)["REDIS_PRIMARY_NAME"] == env(servers)["PRIMARY_NAME"]
        assert servers in high.needed_by(client)
    assert {("scan", 26379), ("auth", 26379)} <= admitted(high, "redis-sentinel")
    assert servers.urn == prod.one("StatefulSet", "redis").urn
    assert "REDIS_SENTINELS" not in env(prod.one("Deployment", "scan-api"))
