"""Reports what GKE Autopilot rejects or changes in the stack's pods."""

from collections.abc import Iterator

from eco2._cli import program
from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._cli.preflight.platforms import is_autopilot
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from infra.library.kubernetes.resources import amount

_SUBJECT = "autopilot"
_MIN_CPU = "500m"
_RULE = f"GKE Autopilot rejects pods that need separate nodes and request less than {_MIN_CPU} of CPU."


def check_autopilot(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if not is_autopilot(cluster):
        return
    text = (
        "The stack is not tested on GKE Autopilot. Autopilot raises small resource requests, and lowers the disk "
        "limit of each container to its request: a pod that writes more is evicted. Use a Standard cluster for "
        "production."
    )
    if stack.is_eco2:
        yield warning_finding(_SUBJECT, text)
        yield from _find_rejected_settings(stack)
    else:
        yield warning_finding(_SUBJECT, f"{text} {_RULE} Check the components that have replicas.")


def _find_rejected_settings(stack: Stack) -> Iterator[Finding]:
    settings = program.load_settings(stack)
    if settings.availability.high:
        text = f"{_RULE} The Redis Sentinels of eco2:highAvailability are such pods. Use a Standard cluster."
        yield failed_finding(_SUBJECT, text)
    brokers = (
        ("rabbitmqResources", settings.rabbitmq, not settings.rabbitmq.existing),
        ("kafkaResources", settings.kafka, settings.kafka.is_own),
    )
    for key, broker, is_own in brokers:
        if is_own and broker.replicas > 1 and amount(broker.cpu_request) < amount(_MIN_CPU):
            command = f"pulumi config set --stack {stack.name} --path eco2:{key}.cpuRequest {_MIN_CPU}"
            yield failed_finding(_SUBJECT, f"{_RULE} eco2:{key} requests {broker.cpu_request}.", command=command)
