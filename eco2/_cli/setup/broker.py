"""Writes the broker's image into the stack's file, so that setup can pin it and offline previews know its series."""

from dataclasses import replace

from eco2._base.paths import Checkout
from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._cli.preflight.checks import stack_architectures
from eco2._cli.preflight.images import BROKER_IMAGE, check_one_image
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError
from eco2._project.declarations import read_input
from eco2._project.requirements import version_mismatch_warning
from eco2._routing.versions import rabbitmq_image_version
from infra.library.engine.resource_types import RABBITMQ_CLUSTER
from infra.library.rabbitmq.known_brokers import KnownBroker, list_cluster_brokers, list_state_brokers
from infra.library.rabbitmq.versions import NEWEST_IMAGE, choose_image, is_official_release
from infra.services.broker import CLUSTER
from infra.services.namespaces import RABBITMQ

_SUBJECT = "rabbitmq version"

_Address = tuple[str | None, str]
"""A broker's namespace, or None if only an update knows it, and its name."""


def plan_broker_image(plan: SetupPlan, cluster: ClusterClient) -> list[Finding]:
    """Plans the newest patch release of the brokers' series, or returns the reason why it cannot."""
    if BROKER_IMAGE in plan.asked_for:
        return []
    return _plan_patch(plan, cluster) if plan.stack.has_setting(BROKER_IMAGE) else _plan_first_image(plan, cluster)


def _plan_patch(plan: SetupPlan, cluster: ClusterClient) -> list[Finding]:
    """Leaves an image of another registry or variant, whose newer tags may not exist."""
    stack = plan.stack
    current = stack.get(BROKER_IMAGE)
    tagged = current.partition("@")[0]
    if not is_official_release(current) or (image := choose_image([rabbitmq_image_version(current)])) == tagged:
        return []
    if stack.get("imagePullPolicy") == "Never":
        return [warning_finding(_SUBJECT, f"The stack keeps {tagged}, because the nodes may not pull {image}.")]
    newer = stack.with_settings({BROKER_IMAGE: image})
    finding = check_one_image(newer, BROKER_IMAGE, stack_architectures(stack, cluster), None)
    if pinned := finding.settings.get(BROKER_IMAGE):
        plan.values[BROKER_IMAGE] = pinned
        return []
    return [warning_finding(_SUBJECT, f"The stack keeps {tagged}, because setup cannot pin {image}. {finding.text}")]


def _plan_first_image(plan: SetupPlan, cluster: ClusterClient) -> list[Finding]:
    stack = plan.stack
    addresses = _list_declared_brokers(stack)
    if addresses == []:
        return []
    if version_mismatch_warning(Checkout.locate_current(), stack.folder):
        return [warning_finding(_SUBJECT, "The project requires another version of Eco², so setup chooses no image.")]
    try:
        brokers = _find_earlier_brokers(stack, cluster, addresses)
    except ClusterError as error:
        return [_unknown_series_finding(f"Setup cannot tell whether the cluster has data of a broker. {error}")]
    if unknown := sorted(str(broker) for broker in brokers if not broker.version):
        return [_unknown_series_finding(f"Setup cannot tell the series from the data of {', '.join(unknown)}.")]
    if not (image := choose_image([broker.version for broker in brokers])):
        text = f"The brokers run different series, so {BROKER_IMAGE} stays unset and each broker keeps its own."
        return [warning_finding(_SUBJECT, text)]
    plan.values[BROKER_IMAGE] = image
    return []


def _unknown_series_finding(text: str) -> Finding:
    option = "--image rabbitmqImage="
    remedy = f"Add {option}IMAGE with the version that wrote the data. Without data, add {option}{NEWEST_IMAGE}."
    return failed_finding(_SUBJECT, f"{text} {remedy}")


def _list_declared_brokers(stack: Stack) -> list[_Address] | None:
    """Returns the brokers to which the setting would apply, or None if the program fails offline.

    An offline run gives those brokers the newest image.
    """
    if stack.declarations.error and not stack.is_eco2:
        return None
    own: list[_Address] = [(RABBITMQ, CLUSTER)] if stack.is_eco2 and not stack.has_setting("rabbitmqExisting") else []
    declared = stack.declarations
    brokers = [] if declared.error else declared.list_objects(RABBITMQ_CLUSTER)
    return own + [
        (read_input(broker, "metadata", "namespace"), read_input(broker, "metadata", "name"))
        for broker in brokers
        if read_input(broker, "spec", "image") == NEWEST_IMAGE
    ]


def _find_earlier_brokers(stack: Stack, cluster: ClusterClient, addresses: list[_Address] | None) -> list[KnownBroker]:
    """An empty state does not prove that there is no data: volumes are retained, and rendered files have no state."""
    deployed = list_state_brokers(stack.resources)
    if addresses is None:
        # Any broker of the cluster may be this stack's or another's, so none of them tells the series.
        return deployed or [replace(broker, image="") for broker in _list_live_brokers(cluster)]
    if not (missing := [address for address in addresses if not any(broker.is_at(*address) for broker in deployed)]):
        return deployed
    live = _list_live_brokers(cluster)
    return deployed + [broker for broker in live if any(broker.is_at(*address) for address in missing)]


def _list_live_brokers(cluster: ClusterClient) -> list[KnownBroker]:
    kinds = ("rabbitmqclusters.rabbitmq.com", "persistentvolumeclaims", "persistentvolumes")
    return list_cluster_brokers(*map(cluster.items, kinds))
