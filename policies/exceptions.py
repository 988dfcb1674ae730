"""Built-in exemptions for the operators' objects. A project declares its own in policies/<stack>.json."""

from dataclasses import dataclass

from .resources import Resource
from .rule import is_named


@dataclass(frozen=True)
class Exempt:
    rule: str
    kind: str
    names: tuple[str, ...]
    """Name patterns, which apply in every namespace."""
    reason: str

    def covers_resource(self, rule: str, resource: Resource) -> bool:
        return (rule, resource.kind) == (self.rule, self.kind) and is_named(resource.object_name, self.names)


EXEMPT = (
    Exempt(
        "forbid-service-account-tokens",
        "Deployment",
        ("rabbitmq-cluster-operator", "messaging-topology-operator", "prometheus-operator", "cnpg-controller-manager"),
        "An operator needs the Kubernetes API.",
    ),
    Exempt(
        "require-read-only-root",
        "RabbitmqCluster",
        ("*",),
        "The cluster operator decides which volumes a broker has, and RabbitMQ writes to other places as well.",
    ),
    *(
        Exempt("require-read-only-root", kind, ("*",), "Strimzi decides which folders its containers write to.")
        for kind in ("Kafka", "KafkaNodePool")
    ),
)


def is_exempt(rule: str, resource: Resource) -> bool:
    return any(exempt.covers_resource(rule, resource) for exempt in EXEMPT)
