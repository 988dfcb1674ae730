"""Reports the deleted objects that wait for the topology operator, which blocks updates and ``pulumi destroy``."""

from collections import defaultdict
from collections.abc import Iterator

from eco2._cli.broker_pod import find_referenced_broker
from eco2._cli.doctor.remedies import describe_command
from eco2._cli.doctor.snapshot import GRACE_SECONDS, TOPOLOGY, ClusterSnapshot, join_names
from eco2._cli.findings import Finding, failed_finding
from eco2._engine.kubectl import Object, namespaced_name

_GUIDE = "docs/how-to/several-stacks.md#remove-a-stack-whose-broker-is-broken"


def check_finalizers(snapshot: ClusterSnapshot) -> Iterator[Finding]:
    by_broker = defaultdict(list)
    for obj in snapshot.objects:
        if obj["kind"] in TOPOLOGY and _waits_for_operator(obj, snapshot):
            by_broker[find_referenced_broker(obj)].append(obj)
    for broker, objects in sorted(by_broker.items()):
        names = join_names((f"{obj['kind']} {namespaced_name(obj)}" for obj in objects), limit=2)
        text = (
            f"The topology operator has not deleted {names} from {broker}, and keeps its finalizer. Repair the broker "
            f"or the operator. To destroy the whole stack instead, see {_GUIDE}."
        )
        yield failed_finding("finalizers", text, command=describe_command(objects[0]))


def _waits_for_operator(obj: Object, snapshot: ClusterSnapshot) -> bool:
    deleted_at = obj["metadata"].get("deletionTimestamp")
    has_finalizer = any(name.endswith(".rabbitmq.com") for name in obj["metadata"].get("finalizers", ()))
    return bool(deleted_at) and has_finalizer and snapshot.seconds_since(deleted_at) > GRACE_SECONDS
