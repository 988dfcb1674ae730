"""Finds how many replicas a stack runs, each of which needs its own node."""

from eco2._cli.stack import Stack
from eco2._project.declarations import DATABASE, count_replicas, is_below
from infra.library.engine.resource_types import RABBITMQ_CLUSTER

REPLICAS_OF_STORES = 3

_REDIS = "eco2:redis:Redis"


def count_brokers(stack: Stack) -> int:
    if stack.is_eco2:
        return stack.get_int("rabbitmqReplicas")
    return max(map(count_replicas, stack.declarations.list_objects(RABBITMQ_CLUSTER)), default=1)


def count_store_replicas(stack: Stack) -> int:
    if stack.is_eco2:
        return REPLICAS_OF_STORES if stack.is_on("highAvailability") else 1
    redis = [obj for obj in stack.declarations.list_objects("StatefulSet") if is_below(obj, _REDIS)]
    return max(map(count_replicas, [*redis, *stack.declarations.list_objects(DATABASE)]), default=1)


def describe_fewer_replicas(stack: Stack) -> str:
    """Returns the remedy for a program of the user's own on a cluster with too few nodes."""
    if not stack.is_on("production"):
        return "Add nodes, or lower the replicas in the program."
    file = f"policies/{stack.name.rpartition('/')[2]}.json"
    return (
        f"Add nodes: {file} requires replicas that survive the loss of one. To accept an outage instead, set the "
        f"replicas to 1 in the program, and copy policies/dev.json to {file}."
    )
