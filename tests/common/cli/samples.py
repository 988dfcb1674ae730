"""Builds a small topology in both formats. Its queue ``work`` dead-letters through ``dead`` to ``parked``."""

import yaml
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from tests.common.cli.check import SECRET
from tests.common.cli.check import check as check

_COMMON = {"vhost": "shop", "durable": True, "auto_delete": False, "arguments": {}}
VHOSTS = {"vhosts": [{"name": "shop"}], "users": [{"name": "app", "password": SECRET, "tags": ""}]}
EXCHANGES = {"exchanges": [_COMMON | {"name": "dead", "type": "direct"}]}
_ROUTE = {"x-dead-letter-exchange": "dead", "x-dead-letter-routing-key": "failed"}
QUEUES = {"queues": [_COMMON | {"name": "work", "arguments": _ROUTE}, _COMMON | {"name": "parked"}]}
_ENDS = {"source": "dead", "destination": "parked"}
BINDINGS = {"bindings": [_ENDS | {"vhost": "shop", "destination_type": "queue", "routing_key": "failed"}]}
SOUND = VHOSTS | EXCHANGES | QUEUES | BINDINGS
NO_ROUTE = SOUND | {"bindings": [BINDINGS["bindings"][0] | {"routing_key": "other"}]}
UNRELATED = {
    "package.json": {"dependencies": {"rabbitmq-client": "5"}},
    "function.json": {"bindings": [{"type": "rabbitMQTrigger", "name": "message", "direction": "in"}]},
    "seed.json": {"users": [{"name": "rabbit", "password": SECRET}], "policies": ["read"]},
    "markets.json": {"exchanges": ["nyse"]},
    "list.json": '["queues"]',
    "tsconfig.json": '{"include": ["queues"], // comment\n}',
    "ecs.yaml": 'data:\n  task-definitions.json: \'[{"name": "rabbitmq"}]\'',
    "app.json": {"url": "amqp://mq", "queues": [{"name": "a", "vhost": "/", "deadLetterExchange": "b"}]},
    "broker.json": {"queues": [{"name": "a", "durable": True}], "bindings": [{"exchange": "b", "queue": "a"}]},
    "compose.yaml": "services: {rabbitmq: {image: rabbitmq}}",
    "chart/templates/service.yaml": "{{- if .Values.rabbitmq }}\nkind: Service",
    "node_modules/a/definitions.json": NO_ROUTE,
}


def manifest(kind: str, object_name: str, **spec) -> str:
    reference = {} if kind == "RabbitmqCluster" else {"rabbitmqClusterReference": {"name": "mq"}}
    fields = {"apiVersion": "rabbitmq.com/v1beta1", "kind": kind, "metadata": {"name": object_name}}
    return yaml.safe_dump(fields | {"spec": spec | reference})


MANIFESTS = {
    "broker.yaml": manifest("RabbitmqCluster", "mq", replicas=1),
    "dead.yaml": manifest("Exchange", "dead", name="dead", durable=True),
    "work.yaml": manifest("Queue", "work", name="work", durable=True, arguments=_ROUTE),
    "parked.yaml": manifest("Queue", "parked", name="parked", durable=True),
    "binding.yaml": manifest("Binding", "parked", destinationType="queue", routingKey="failed", **_ENDS),
}


def inside(folder: str, files: dict, *, without: str = "") -> dict:
    return {f"{folder}/{name}": content for name, content in files.items() if name != without}


TEXTS = st.text('{}"\\\n:#a1 é', max_size=5)
seeded = settings(derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
