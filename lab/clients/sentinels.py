"""Finds the primary of a Redis in the lab, with or without Sentinels."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from typing import cast

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from lab.clients.apis import Json
from lab.clients.shell import Shell

PODS = 3
SERVER_PORT = 6379
SENTINEL_PORT = 26379


@dataclass(frozen=True)
class RedisGroup:
    shell: Shell
    name: str = "redis"
    """The name of both the Redis and its namespace."""

    def _get_service_ips(self) -> dict[str, str]:
        items = self.shell.get("services", namespace=self.name)["items"]
        return {item["metadata"]["name"]: item["spec"]["clusterIP"] for item in items}

    def _is_single(self) -> bool:
        return bool(self.shell.get("statefulsets", self.name, namespace=self.name)["spec"]["replicas"] == 1)

    def _connect_redis(self, address: str, port: int) -> redis.Redis:
        return redis.Redis(
            address,
            port,
            password=self.shell.read_secret(self.name, self.name)["password"],
            socket_timeout=10,
            socket_connect_timeout=2,
            retry=Retry(NoBackoff(), 1),
            decode_responses=True,
        )

    def connect_servers(self) -> dict[str, redis.Redis]:
        """Return an administrator's client for each server, by pod name."""
        services = self._get_service_ips()
        pods = [f"{self.name}-{ordinal}" for ordinal in range(PODS)]
        addresses = {pods[0]: services[self.name]} if self._is_single() else {pod: services[pod] for pod in pods}
        return {pod: self._connect_redis(address, SERVER_PORT) for pod, address in addresses.items()}

    def connect_sentinels(self) -> list[redis.Redis]:
        services = self._get_service_ips()
        pods = [f"{self.name}-sentinel-{ordinal}" for ordinal in range(PODS)]
        return [] if self._is_single() else [self._connect_redis(services[pod], SENTINEL_PORT) for pod in pods]

    def primary_name(self) -> str:
        """Return the name of the pod that most Sentinels report as the primary."""
        sentinels = self.connect_sentinels()
        if not sentinels:
            return f"{self.name}-0"
        votes: Counter[str] = Counter()
        for sentinel in sentinels:
            with sentinel, suppress(redis.RedisError):
                votes[self._reported_primary(sentinel)["ip"]] += 1
        assert votes, "no Sentinel answers"
        return next(name for name, address in self._get_service_ips().items() if address == votes.most_common(1)[0][0])

    def _reported_primary(self, sentinel: redis.Redis) -> Json:
        return cast(Json, sentinel.sentinel_master(self.name))

    def connect_primary(self) -> redis.Redis:
        return self.connect_servers()[self.primary_name()]

    def get_server_roles(self) -> dict[str, str]:
        """Return the role of each server that answers."""
        roles = {}
        for pod, server in self.connect_servers().items():
            with server, suppress(redis.RedisError):
                roles[pod] = server.info("replication")["role"]
        return roles

    def is_healthy(self) -> bool:
        """Return whether there is one primary, and every Sentinel could promote either of two synchronized replicas."""
        roles = sorted(self.get_server_roles().values())
        try:
            sentinels = self.connect_sentinels()
            return roles == ["master"] + ["slave"] * 2 * bool(sentinels) and all(map(self._could_promote, sentinels))
        except redis.RedisError:
            return False

    def _could_promote(self, sentinel: redis.Redis) -> bool:
        with sentinel:
            primary = self._reported_primary(sentinel)
            replicas = sentinel.sentinel_slaves(self.name)
        states = [(replica["flags"], replica["master-link-status"], replica["slave-priority"]) for replica in replicas]
        return primary["flags"] == "master" and states == [("slave", "ok", 100)] * 2


def find_primary_pod(shell: Shell) -> Json:
    """Return the primary pod of the application's Redis."""
    return shell.get("pods", RedisGroup(shell).primary_name(), namespace="redis")
