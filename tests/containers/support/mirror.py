"""Keeps a temporary vhost of a real broker and the routing model in step."""

import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

import httpx

from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.refusals import find_missing_ends, find_refusals
from eco2._routing.settings import CLASSIC
from eco2._routing.versions import parse_rabbitmq_version
from eco2._routing.vhost import VhostModel


class Mirror:
    """Declares objects both in the broker, as the topology operator does, and in the model."""

    def __init__(self, http: httpx.Client, vhost: str, model: VhostModel) -> None:
        self._http = http
        self.vhost = vhost
        self.model = model

    def declare(self, item: Declared) -> None:
        extended = replace(self.model, objects=[*self.model.objects, item])
        problems = [problem.text for problem in (*find_refusals(extended), *find_missing_ends(extended))]
        response = self._send(item)
        assert response.is_success == (not problems), f"{item}: {problems}, {response.status_code} {response.text}"
        if response.is_success:
            self.model = extended

    def _send(self, item: Declared) -> httpx.Response:
        if isinstance(item, Policy):
            path = f"/api/{'operator-' * item.is_operator}policies/{self.vhost}/{item.name}"
            scope = {"pattern": item.pattern, "apply-to": item.apply_to, "priority": item.priority}
            return self._http.put(path, json={**scope, "definition": item.definition})
        if isinstance(item, Binding):
            path = f"/api/bindings/{self.vhost}/e/{item.source}/{'q' if item.to_queue else 'e'}/{item.destination}"
            return self._http.post(path, json={"routing_key": item.key, "arguments": item.arguments})
        body = {"durable": item.durable, "auto_delete": item.auto_delete, "arguments": item.arguments}
        if isinstance(item, Exchange):
            return self._http.put(f"/api/exchanges/{self.vhost}/{item.name}", json={**body, "type": item.type})
        return self._http.put(f"/api/queues/{self.vhost}/{item.name}", json=body)

    def shorten_expiry(self, policy: Policy) -> None:
        self._send(replace(policy, definition={**policy.definition, "expires": 1})).raise_for_status()

    def has_queue(self, queue: Queue) -> bool:
        return self._http.get(f"/api/queues/{self.vhost}/{queue.name}?disable_stats=true").status_code != 404

    def compare_policies(self) -> None:
        for queue in self.model.queues.values():
            found = (
                self._http.get(f"/api/queues/{self.vhost}/{queue.name}?disable_stats=true").raise_for_status().json()
            )
            assert found["type"] == self.model.get_type(queue)
            for field, is_operator in (("policy", False), ("operator_policy", True)):
                policy = self.model.find_policy(queue, is_operator=is_operator)
                assert (found.get(field) or None) == (policy and policy.name), f"{queue}: {policy}, {found}"


@contextmanager
def open_mirror(
    http: httpx.Client, default_queue_type: str = CLASSIC, permits: Mapping[str, bool] | None = None
) -> Iterator[Mirror]:
    series = parse_rabbitmq_version(http.get("/api/overview?disable_stats=true").json()["rabbitmq_version"])
    vhost = f"routing-{uuid.uuid4()}"
    http.put(f"/api/vhosts/{vhost}", json={"default_queue_type": default_queue_type}).raise_for_status()
    try:
        yield Mirror(
            http,
            vhost,
            VhostModel(objects=[], default_queue_type=default_queue_type, series=series, permits=permits or {}),
        )
    finally:
        http.delete(f"/api/vhosts/{vhost}").raise_for_status()
