"""Tests that Redis persists accepted writes and does not expose its password."""

import base64

import pytest

from tests.common.recording import Recording

REDIS = ("redis", "redis")


def config(stack: Recording) -> dict[str, str]:
    text: str = stack.one("ConfigMap", *REDIS).inputs["data"]["redis.conf"]
    return {key: value for key, _, value in (line.partition(" ") for line in text.splitlines())}


def test_redis_syncs_every_write_and_never_evicts(each_stack: Recording) -> None:
    settings = config(each_stack)
    assert (settings["appendonly"], settings["appendfsync"]) == ("yes", "always")
    assert settings["maxmemory-policy"] == "noeviction", "eviction would lose accepted scans"


def test_redis_start_script_repairs_aof(dev: Recording) -> None:
    container = dev.one("StatefulSet", *REDIS).spec["template"]["spec"]["containers"][0]
    assert container["command"] == ["sh", "/etc/redis/start.sh", "/etc/redis/redis.conf"]
    assert "redis-check-aof" in dev.one("ConfigMap", *REDIS).inputs["data"]["redis-aof.sh"]


def test_maxmemory_is_below_memory_limit(dev: Recording) -> None:
    limit = dev.one("StatefulSet", *REDIS).spec["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"]
    assert (int(config(dev)["maxmemory"]), limit) == (640 * 2**20, "1Gi")


def test_aof_rewrite_threshold_is_raised(dev: Recording) -> None:
    assert int(config(dev)["auto-aof-rewrite-min-size"]) == 256 * 2**20


def test_small_redis_has_lower_aof_rewrite_threshold(variant: Recording) -> None:
    small = config(variant)
    assert int(small["auto-aof-rewrite-min-size"]) == 100 * 2**20, "an AOF rewrite could fill the volume"


def test_redis_password_is_passed_by_file(dev: Recording) -> None:
    container = dev.one("StatefulSet", *REDIS).spec["template"]["spec"]["containers"][0]
    assert not [variable for variable in container["env"] if "valueFrom" in variable]
    assert "not-a-real-password" not in str(container)
    assert "requirepass" not in config(dev)
    values = dev.one("Secret", *REDIS).inputs["data"]
    assert base64.b64decode(values["auth.conf"]) == b"requirepass not-a-real-password\n"
    assert config(dev)["include"].endswith("/auth.conf")


@pytest.mark.parametrize("namespace", ["redis", "scan"])
def test_redis_password_is_marked_secret(namespace: str, dev: Recording) -> None:
    assert any(path.startswith("data") for path in dev.one("Secret", "redis", namespace).secrets)


def test_standalone_redis_has_one_pod(each_stack: Recording) -> None:
    assert each_stack.one("StatefulSet", *REDIS).spec["replicas"] == 1


def test_redis_service_has_stable_ip(dev: Recording) -> None:
    assert "clusterIP" not in dev.one("Service", *REDIS).spec
    headless = dev.one("Service", "redis-headless", "redis")
    assert headless.spec["clusterIP"] == "None"
    assert dev.one("StatefulSet", *REDIS).spec["serviceName"] == "redis-headless"
