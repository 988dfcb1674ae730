"""A Celery app's own Redis, and how Celery finds it."""

from dataclasses import dataclass, field
from typing import Any

import pulumi

from ..engine.inputs import derive
from ..kubernetes import priority
from ..monitoring.stores import monitor_redis
from ..stores import redis, replicated
from .arguments import RedisResults
from .checks import RESULT_BACKEND
from .plan import AppPlan

_SENTINEL_SECONDS, _SERVER_SECONDS = 1, 5
"""The socket timeouts. By default, a server on a dead node would block a client for two minutes."""


@dataclass(frozen=True)
class ResultBackend:
    """What Celery's processes need in order to store and read results."""

    variables: dict[str, pulumi.Input[str]] = field(default_factory=dict)
    settings: dict[str, Any] = field(default_factory=dict)
    """Celery settings. The values can be secret Outputs."""
    stores: list[pulumi.Resource] = field(default_factory=list)


def declare_redis_backend(
    plan: AppPlan, results: RedisResults, password: pulumi.Output[str], opts: pulumi.ResourceOptions
) -> ResultBackend:
    args = _build_redis_args(plan, results, password)
    if not results.high_availability:
        store = redis.Redis(plan.redis_name, args, opts)
        url = pulumi.Output.format("redis://:{}@{}:{}/0", password, store.host, redis.PORT)
        return ResultBackend({RESULT_BACKEND: url}, stores=[store])
    group = replicated.RedisWithSentinels(plan.redis_name, args, opts)
    monitor_redis(
        plan.redis_name,
        servers=replicated.servers_of(plan.redis_name, plan.namespace),
        sentinels=replicated.sentinels_of(plan.redis_name, plan.namespace),
        pods=replicated.PODS,
        cluster=plan.cluster,
        opts=opts,
    )
    urls = derive(";".join, [derive("sentinel://:{}@{}/0".format, password, address) for address in group.sentinels])
    return ResultBackend({RESULT_BACKEND: urls}, _build_sentinel_settings(group.primary_name, password), [group])


def _build_redis_args(plan: AppPlan, results: RedisResults, password: pulumi.Output[str]) -> redis.RedisArgs:
    return redis.RedisArgs(
        namespace=plan.namespace,
        images=plan.cluster.images,
        storage=priority.with_default_priority_class(plan.cluster, plan.priority_class_to_create),
        avoid_domain=plan.cluster.node_domain,
        settings=redis.RedisSettings(
            password=password,
            storage=results.storage,
            max_memory=redis.half_of(results.memory),
            cpu_request="50m",
            cpu_limit="1",
            memory_request=results.memory,
            memory_limit=results.memory,
        ),
    )


def _build_sentinel_settings(primary_name: str, password: pulumi.Output[str]) -> dict[str, Any]:
    """Returns the settings for Sentinel. Celery passes the URL's password only to the servers, not to the Sentinels."""
    sentinels = {"password": password, "socket_timeout": _SENTINEL_SECONDS, "socket_connect_timeout": _SENTINEL_SECONDS}
    return {
        "result_backend_transport_options": {"master_name": primary_name, "sentinel_kwargs": sentinels},
        "result_backend_always_retry": True,
        "redis_socket_timeout": _SERVER_SECONDS,
        "redis_socket_connect_timeout": _SERVER_SECONDS,
    }
