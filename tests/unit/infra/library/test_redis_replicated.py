"""Tests Redis with Sentinel: its resources, their order, and the in-place upgrade from a single Redis."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.cluster import Cluster
from infra.library.stores.component import Redis
from infra.library.stores.replicated import files
from tests.common.infra.replicated_redis import allowed_ingress, env, pod
from tests.common.recording import Recording, record

PASSWORD = "not-a-real-password"
POD_NAME = "statefulset.kubernetes.io/pod-name"
KINDS = ("cache", "cache-sentinel")


def record_redis(name: str = "cache", **arguments: Any) -> Recording:
    defaults: dict[str, Any] = {"password": PASSWORD, "clients": ["shop"], "high_availability": True}
    return record(lambda: Redis(name, **defaults | arguments))


@pytest.fixture(scope="module")
def replicated() -> Recording:
    return record_redis()


@pytest.fixture(scope="module")
def standalone() -> Recording:
    return record_redis(high_availability=False)


def names(stack: Recording, kind: str) -> set[str]:
    return {resource.metadata["name"] for resource in stack.of_kind(kind)}


def test_enabling_replicas_does_not_replace_statefulset(replicated: Recording, standalone: Recording) -> None:
    before, after = (stack.one("StatefulSet", "cache") for stack in (standalone, replicated))
    assert before.urn == after.urn
    for key in ("selector", "serviceName", "volumeClaimTemplates", "podManagementPolicy"):
        assert before.spec.get(key) == after.spec.get(key), key
    assert (before.spec["replicas"], after.spec["replicas"]) == (1, 3)


def test_service_pins_first_server_before_replicas_start(replicated: Recording) -> None:
    service = replicated.one("Service", "cache")
    servers = replicated.one("StatefulSet", "cache")
    assert service.spec["selector"][POD_NAME] == "cache-0"
    assert service in replicated.dependencies_of(servers)
    assert replicated.one("StatefulSet", "cache-sentinel") in replicated.dependencies_of(servers)


def test_return_to_standalone_keeps_failover_resources(replicated: Recording, standalone: Recording) -> None:
    """Pulumi applies updates first and deletions last."""
    [config] = [
        volume for volume in pod(replicated.one("StatefulSet", "cache"))["volumes"] if volume["name"] == "config"
    ]
    assert config["configMap"]["name"] not in names(standalone, "ConfigMap")
    assert {"cache.peers", "cache-sentinel.peers"} <= names(replicated, "NetworkPolicy") - names(
        standalone, "NetworkPolicy"
    )


@pytest.mark.parametrize("kind", KINDS)
def test_each_pod_has_service_before_it_is_ready(kind: str, replicated: Recording) -> None:
    stateful_set = replicated.one("StatefulSet", kind)
    addresses = env(stateful_set)["SERVERS"].split() + env(stateful_set)["SENTINELS"].split()
    assert len(set(addresses)) == 6
    for address in addresses:
        name, port = address.split(".cache.svc:")
        service = replicated.one("Service", name)
        assert (service.spec["selector"][POD_NAME], service.spec["ports"][0]["port"]) == (name, int(port))
        assert service.spec["publishNotReadyAddresses"]
        assert "clusterIP" not in service.spec
        assert service.metadata["annotations"]["pulumi.com/skipAwait"] == "true", (
            "Pulumi would wait for a pod that is created later"
        )


@pytest.mark.parametrize("kind", KINDS)
def test_pods_have_anti_affinity_and_disruption_budget(kind: str, replicated: Recording) -> None:
    stateful_set = replicated.one("StatefulSet", kind)
    [apart] = pod(stateful_set)["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    budget = replicated.one("PodDisruptionBudget", kind).spec
    assert apart["labelSelector"] == budget["selector"] == stateful_set.spec["selector"]
    assert (apart["topologyKey"], budget["maxUnavailable"]) == ("kubernetes.io/hostname", 1)


@pytest.mark.parametrize("kind", KINDS)
def test_password_change_restarts_pods_without_exposing_it(kind: str, replicated: Recording) -> None:
    before, after = (
        stack.one("StatefulSet", kind).spec for stack in (replicated, record_redis(password="another-long-password"))
    )
    assert before["template"]["metadata"]["annotations"] != after["template"]["metadata"]["annotations"]
    assert PASSWORD not in str([before, replicated.one("ConfigMap", "cache-scripts").inputs])


@pytest.mark.parametrize("kind", KINDS)
def test_exporter_scrapes_no_other_address(kind: str, replicated: Recording) -> None:
    _, exporter = pod(replicated.one("StatefulSet", kind))["containers"]
    assert {"name": "REDIS_EXPORTER_DISABLE_SCRAPE_ENDPOINT", "value": "true"} in exporter["env"]


@pytest.mark.parametrize(
    "line",
    [
        pytest.param("slave{}:ip=127.0.0.1,port=6379,state=online,offset={},lag=1", id="8.0"),
        pytest.param("slave{}:ip=127.0.0.1,port=6379,state=online,offset={},lag=1,io-thread=0", id="8.8"),
        pytest.param("slave{}:ack_offset=4849,offset={}", id="other fields"),
    ],
)
def test_handover_waits_until_every_replica_has_the_offset(line: str, tmp_path: Path) -> None:
    script = tmp_path / "common.sh"
    script.write_text(files("64Mi")[script.name])

    def agree(*offsets: int | str, primary: str = "master_repl_offset:4849") -> bool:
        info = "\n".join(["role:master", *(line.format(*replica) for replica in enumerate(offsets)), primary])
        command = ["sh", "-c", '. "$0"; offsets_agree "$1"', str(script), info]
        return subprocess.run(command, env={"PATH": os.defpath, "POD_NAME": "cache-0"}, check=False).returncode == 0

    assert agree(4849, 4849)
    assert not any(agree(4849, other) or agree(other, 4849) for other in (4800, 484, 48490, ""))
    assert not agree(primary=""), "a server that did not answer passed"


def test_aof_repair_uses_replicated_directory(replicated: Recording) -> None:
    scripts = replicated.one("ConfigMap", "cache-scripts").inputs["data"]
    assert "appenddirname replicated\n" in scripts["redis.conf"]
    assert "AOF=/data/replicated\n" in scripts["server.sh"]


@pytest.mark.parametrize("high_availability", [False, True])
def test_failing_rewrite_has_an_alert(high_availability: bool) -> None:
    watched = record_redis(cluster=Cluster(prometheus_namespace="watch"), high_availability=high_availability)
    [group] = watched.one("PrometheusRule", "cache-redis").spec["groups"]
    alerts = {rule["alert"] for rule in group["rules"]}
    assert "RedisRewriteFails" in alerts
    assert ("RedisWithoutPrimary" in alerts) == high_availability


def test_ingress_allows_only_clients_and_prometheus(standalone: Recording) -> None:
    watched = record_redis(cluster=Cluster(prometheus_namespace="watch"))
    assert allowed_ingress(watched, "cache") == {("shop", 6379), ("watch", 9000)}
    assert allowed_ingress(watched, "cache-sentinel") == {("shop", 26379), ("watch", 9000)}
    assert len(watched.of_kind("ServiceMonitor")) == 2
    assert names(standalone, "NetworkPolicy") == {"default-deny", "dns", "cache"}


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
        ({"memory": "2Gi"}, "Raise storage to 4096Mi"),
    ],
)
def test_invalid_redis_argument_is_rejected(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record_redis(**arguments)
