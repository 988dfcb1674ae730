"""Decides whether a change makes a controller replace pods."""

from eco2._cli.preview.differences import Difference
from eco2._cli.preview.names import Names
from eco2._engine.events import Step

_RESTARTING = {
    "apps/DaemonSet": Names(pods="template*"),
    "apps/Deployment": Names(pods="template*"),
    "apps/StatefulSet": Names(pods="template*"),
    "kafka.strimzi.io/Kafka": Names(servers="kafka* entityOperator*"),
    "kafka.strimzi.io/KafkaNodePool": Names(pods="resources* jvmOptions* template*"),
    "monitoring.coreos.com/Alertmanager": Names(everything="*"),
    "postgresql.cnpg.io/Cluster": Names(
        server="image* resources* env* probes* postgresql.parameters*",
        placement="affinity* priorityClassName topologySpread*",
    ),
    "postgresql.cnpg.io/ImageCatalog": Names(server="images*"),
}
"""For these kinds, only the listed paths within ``spec`` restart pods."""
_NOT_RESTARTING = {
    "monitoring.coreos.com/Prometheus": Names(
        size="replicas",
        reloaded="alerting* *Interval rule*Selector* *Monitor*Selector*",
    ),
    "rabbitmq.com/RabbitmqCluster": Names(
        size="replicas persistence*",
        service="service* override.service*",
        enabled_at_runtime="rabbitmq.additionalPlugins*",
    ),
}
"""For these kinds, all other paths within ``spec`` restart pods."""


def restarts_pods(step: Step, change: Difference) -> bool:
    if change.field != "spec":
        return False
    path = change.path.removeprefix("spec.")
    if step.kind in _RESTARTING:
        return change.path == "spec" or path in _RESTARTING[step.kind]
    return step.kind in _NOT_RESTARTING and path not in _NOT_RESTARTING[step.kind]
