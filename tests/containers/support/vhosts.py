"""Loads what a ``Vhost`` declares into a real broker, with the requests that the topology operator sends."""

import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from urllib.parse import quote

import httpx
from eco2 import Cluster, RabbitMQ

from eco2._routing.versions import parse_rabbitmq_version
from tests.common.clients import Broker, Json, wait_for
from tests.common.recording import Recording, record

MISSING_ROUTE = "setelement(4, State, {resource, Vhost, exchange, undefined})"


@dataclass(frozen=True)
class LiveVhost(Broker):
    amqp_port: int
    version: str
    urls: dict[str, str] = field(default_factory=dict, repr=False)
    """The AMQP URL of each client, by its name."""

    @property
    def can_delay(self) -> bool:
        return parse_rabbitmq_version(self.version) >= (4, 3)

    def deploy(self, program: Callable[[RabbitMQ], object], prometheus_namespace: str = "") -> Recording:
        """Runs the program for a broker of this version, and creates its topology and clients in this vhost."""
        images = replace(Cluster().images, rabbitmq=f"rabbitmq:{self.version}")
        cluster = Cluster(images=images, prometheus_namespace=prometheus_namespace)
        options = {"cluster": cluster, "install_operators": False, "create_namespaces": False}
        stack = record(lambda: program(RabbitMQ("mq", **options)))
        for kind in ("Vhost", "Exchange", "Queue", "Policy", "Binding"):
            for resource in stack.of_kind(kind):
                self._send(*build_request(kind, resource.spec | {"vhost": self.vhost}))
        for permission in stack.of_kind("Permission"):
            user = stack.one("User", permission.spec["userReference"]["name"])
            self._add_client(permission.spec, user.spec.get("tags", []))
        return stack

    def _add_client(self, permission: Json, tags: list[str]) -> None:
        client = permission["userReference"]["name"].rpartition(".")[2]
        user = f"{self.vhost}.{client}"
        password = uuid.uuid4().hex
        self._send("PUT", ["users", user], {"password": password, "tags": tags})
        self._send("PUT", ["permissions", self.vhost, user], permission["permissions"])
        self.urls[client] = f"amqp://{user}:{password}@127.0.0.1:{self.amqp_port}/{self.vhost}"

    def _send(self, method: str, parts: list[str], body: Json) -> None:
        response = self.http.request(method, "/api/" + "/".join(quote(part, safe="") for part in parts), json=body)
        assert response.is_success, f"the broker refused {parts}: {response.text}"


@contextmanager
def open_vhost(http: httpx.Client, amqp_port: int) -> Iterator[LiveVhost]:
    version = http.get("/api/overview?disable_stats=true").json()["rabbitmq_version"]
    vhost = LiveVhost(http, f"test-{uuid.uuid4().hex}", amqp_port, version)
    http.put(f"/api/vhosts/{vhost.vhost}").raise_for_status()
    try:
        yield vhost
    finally:
        http.delete(f"/api/vhosts/{vhost.vhost}").raise_for_status()
        for client in vhost.urls:
            http.delete(f"/api/users/{vhost.vhost}.{client}").raise_for_status()


def build_request(kind: str, spec: Json) -> tuple[str, list[str], Json]:
    arguments = spec.get("arguments", {})
    if kind == "Vhost":
        return "PUT", ["vhosts", spec["vhost"]], {"default_queue_type": spec.get("defaultQueueType", "classic")}
    if kind == "Binding":
        path = ["bindings", spec["vhost"], "e", spec["source"], spec["destinationType"][0], spec["destination"]]
        return "POST", path, {"routing_key": spec.get("routingKey", ""), "arguments": arguments}
    if kind == "Policy":
        body = {key: spec.get(key, 0) for key in ("pattern", "definition", "priority")}
        return "PUT", ["policies", spec["vhost"], spec["name"]], body | {"apply-to": spec["applyTo"]}
    body = {
        "type": spec["type"],
        "durable": spec.get("durable", False),
        "auto_delete": spec.get("autoDelete", False),
        "arguments": arguments | ({"x-queue-type": spec["type"]} if kind == "Queue" else {}),
    }
    return "PUT", [f"{kind.lower()}s", spec["vhost"], spec["name"]], body


def take(vhost: Broker, queue: str, answer: str = "ack_requeue_false") -> Json:
    body = {"count": 1, "ackmode": answer, "encoding": "auto"}
    path = f"/api/queues/{vhost.vhost}/{queue}/get"
    [message] = wait_for(f"a message in {queue}", lambda: vhost.http.post(path, json=body).raise_for_status().json())
    return message


def build_outdating_program(vhost: str, queue: str, new_state: str) -> str:
    """Returns Erlang that changes the state of the queue's dead-letter worker, and prints the worker's exchange."""
    return f"""Vhost = <<"{vhost}">>,
        [element(4, sys:replace_state(Worker, fun(State) -> {new_state} end))
         || {{_, Worker, _, _}} <- supervisor:which_children(rabbit_fifo_dlx_sup),
            element(2, sys:get_state(Worker)) =:= {{resource, Vhost, queue, <<"{queue}">>}}]."""
