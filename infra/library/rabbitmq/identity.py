"""Tells what a custom resource of the topology operator stands for on the broker, whatever its Kubernetes name is."""

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.resource_types import RABBITMQ_PREFIX

EXISTING_EXCHANGES = "eco2.dev/existing-exchanges"
"""Annotation with the exchanges that an object uses, and that are declared elsewhere."""
ACCEPTED_FINDINGS = "eco2.dev/accepted-findings"
"""Annotation with a component's ``accept`` argument, for the policy pack."""
TYPES = frozenset(f"{RABBITMQ_PREFIX}v1beta1:{kind}" for kind in ("Vhost", "Exchange", "Queue", "Binding", "Policy"))


class Identity(NamedTuple):
    broker_namespace: str
    broker: str
    vhost: str
    kind: str
    name: str

    @property
    def of_vhost(self) -> "Identity":
        return self._replace(kind="Vhost", name=self.vhost)

    def of_exchange(self, name: str) -> "Identity":
        return self._replace(kind="Exchange", name=name)

    def __str__(self) -> str:
        return f"the {self.kind.lower()} {self.name!r}"


def identify(manifest: Mapping[str, Any]) -> Identity | None:
    """Returns None if the spec is hidden, or names no RabbitmqCluster."""
    spec = _get_mapping(manifest, "spec")
    reference = _get_mapping(spec, "rabbitmqClusterReference")
    if not reference.get("name"):
        return None
    kind = manifest["kind"]
    namespace = reference.get("namespace") or _get_mapping(manifest, "metadata").get("namespace", "default")
    vhost = spec.get("name" if kind == "Vhost" else "vhost") or "/"
    return Identity(str(namespace), str(reference["name"]), str(vhost), kind, name_on_broker(kind, spec))


def name_on_broker(kind: str, spec: Mapping[str, Any]) -> str:
    """A binding has no name, so it gets one from all of its fields."""
    if kind != "Binding":
        return str(spec.get("name"))
    # The engine turns every number into a float.
    arguments = json.loads(json.dumps(spec.get("arguments"), sort_keys=True), parse_int=float)
    destination = f"{spec.get('destinationType', 'queue')} {spec.get('destination')}"
    return f"{spec.get('source')} -> {destination} ({spec.get('routingKey', '')}) {arguments or ''}".rstrip()


def list_needed(manifest: Mapping[str, Any]) -> list[Identity]:
    """Returns the object itself, its vhost, its fallbacks, and the exchanges that it binds or declares as existing."""
    if not (identity := identify(manifest)):
        return []
    spec = manifest["spec"]
    annotations = _get_mapping(_get_mapping(manifest, "metadata"), "annotations")
    destination = spec.get("destination") if spec.get("destinationType") == "exchange" else None
    exchanges = [spec.get("source"), destination, *str(annotations.get(EXISTING_EXCHANGES, "")).splitlines()]
    named = (identity.of_exchange(str(name)) for name in exchanges if name)
    return [identity, identity.of_vhost, *named, *list_fallbacks(identity, spec)]


def list_fallbacks(vhost: Identity, spec: Mapping[str, Any]) -> list[Identity]:
    """Returns where the policy, queue or exchange with this spec sends dead letters and unroutable messages."""
    settings = _get_mapping(spec, "definition") or _get_mapping(spec, "arguments")
    values = {key.removeprefix("x-"): value for key, value in settings.items() if isinstance(value, str)}
    names = (values.get("dead-letter-exchange"), values.get("alternate-exchange"))
    fallbacks = [vhost.of_exchange(name) for name in names if name]
    if names[0] == "" and (queue := values.get("dead-letter-routing-key")):
        fallbacks.append(vhost._replace(kind="Queue", name=queue))
    return fallbacks


def _get_mapping(parent: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    value = parent.get(key)
    return value if isinstance(value, Mapping) else {}
