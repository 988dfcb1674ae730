"""Where pods and their volumes go."""

from collections.abc import Iterator

from infra.library.kubernetes.placement import DOMAIN
from lab.own_cluster.findings import Finding, failed, ok, warning
from lab.own_cluster.kubectl import Cluster, Object, is_true, labels_of, name_of
from lab.own_cluster.stack import Stack

REPLICAS_OF_STORES = 3
"""With high availability, each on a node of its own."""

_DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
_EBS = "ebs.csi.aws.com"


def makes_data_nodes(stack: Stack) -> bool:
    return stack.is_eco2 and stack.has("awsClusterName")


def makes_storage_class(stack: Stack) -> bool:
    return stack.is_eco2 and stack.has("awsClusterName") and stack.is_on("awsEbsCsi")


def has_ebs_driver(cluster: Cluster) -> bool:
    return any(name_of(driver) == _EBS for driver in cluster.items("csidrivers"))


def check_storage(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    classes = {name_of(one): one for one in cluster.items("storageclasses")}
    wanted, default = stack.get("storageClass"), _default_class(classes)
    if makes_storage_class(stack):
        if wanted in classes and wanted not in stack.objects("StorageClass"):
            text = f"The stack would create the class {wanted}, which exists. Set another name as eco2:storageClass."
            yield failed("storage", text, None if stack.is_deployed else {"storageClass": f"eco2-{wanted}"})
        else:
            yield ok("storage", f"The stack creates the class {wanted}.")
    elif used := classes.get(wanted or default):
        if used["provisioner"] in (_EBS, "kubernetes.io/aws-ebs") and not has_ebs_driver(cluster):
            yield failed("storage", f"The class {name_of(used)} needs the add-on aws-ebs-csi-driver. Install it.")
        else:
            yield ok("storage", f"Volumes are of the class {name_of(used)}.")
    else:
        yield _without_class(stack, list(classes), default)


def _default_class(classes: dict[str, Object]) -> str:
    """Of several, Kubernetes takes the newest."""
    marked = [one for one in classes.values() if one["metadata"].get("annotations", {}).get(_DEFAULT_CLASS) == "true"]
    return name_of(max(marked, key=lambda one: one["metadata"].get("creationTimestamp", ""))) if marked else ""


def _without_class(stack: Stack, there: list[str], default: str) -> Finding:
    wanted = stack.get("storageClass")
    lacks = f"The cluster has no class {wanted}." if wanted else "The cluster has no default class."
    if stack.is_deployed:
        return failed("storage", f"{lacks} Create it: the class of a deployed stack's volumes cannot be changed.")
    if not there:
        return failed("storage", "The cluster has no StorageClass. Install a provisioner of volumes.")
    if default or len(there) == 1:
        return failed("storage", lacks, {"storageClass": default or there[0]})
    command = f"eco2 setup --stack {stack.name} --storage-class NAME"
    return failed("storage", f"{lacks} Choose one of {', '.join(there)}.", command=command)


def _barriers(node: Object) -> set[str]:
    """The taints that keep pods away, without those that say that a node is not well at the moment."""
    taints = (one for one in node["spec"].get("taints") or () if one["effect"] != "PreferNoSchedule")
    lasting = (one for one in taints if not one["key"].startswith("node.kubernetes.io/"))
    return {f"{one['key']}={one.get('value', '')}:{one['effect']}" for one in lasting}


def _is_of_domain(node: Object, domain: str) -> bool:
    return bool(domain) and labels_of(node).get(DOMAIN) == domain


def other_nodes(stack: Stack, cluster: Cluster) -> list[Object]:
    """Those that take every pod but the brokers."""
    domain = stack.get("rabbitmqNodeDomain")
    nodes = (node for node in cluster.items("nodes") if labels_of(node).get("kubernetes.io/os") != "windows")
    return [node for node in nodes if not _barriers(node) and not _is_of_domain(node, domain)]


def processors(stack: Stack, cluster: Cluster) -> set[str]:
    return {labels_of(node).get("kubernetes.io/arch", "") for node in other_nodes(stack, cluster)} - {""}


def check_data_nodes(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    if stack.has("rabbitmqExisting"):
        return
    subject, domain = "data nodes", stack.get("rabbitmqNodeDomain")
    brokers, taint = stack.number("rabbitmqReplicas"), f"{DOMAIN}={domain}:NoSchedule"
    labelled = [node for node in cluster.items("nodes") if _is_of_domain(node, domain)]
    usable = [node for node in labelled if _barriers(node) <= {taint}] if domain else other_nodes(stack, cluster)
    which = f"with the label {DOMAIN}={domain} and no other taint" if domain else "without a taint"
    if makes_data_nodes(stack) and not stack.is_deployed:
        yield ok(subject, "The stack creates the brokers' nodes.")
    elif domain and not labelled and not stack.is_deployed:
        text = f"No node has the label {DOMAIN}={domain}, so the brokers have to share nodes with other pods."
        yield failed(subject, text, {"rabbitmqNodeDomain": ""})
    elif len(usable) < brokers:
        text = f"Each broker needs a node {which}. Brokers: {brokers}; such nodes: {len(usable)}."
        fewer = "" if stack.is_deployed or brokers == 1 else " Add nodes, or lower eco2:rabbitmqReplicas."
        yield failed(subject, text + fewer, command=f"kubectl label node NAME {DOMAIN}={domain}" if domain else "")
    elif untainted := [name_of(node) for node in usable if domain and not _barriers(node)]:
        command = f"kubectl taint node {' '.join(untainted)} {taint}"
        yield warning(subject, "Pods of others may run on the brokers' nodes.", command=command)
    else:
        names = ", ".join(map(name_of, usable)) if domain else "any node"
        yield ok(subject, f"The brokers may run on {names}.")


def check_other_nodes(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    nodes = other_nodes(stack, cluster)
    least = REPLICAS_OF_STORES if stack.is_on("highAvailability") else 1
    if len(nodes) < least:
        why = " for highAvailability" if least > 1 else ""
        text = f"Nodes without a taint, beside those of the brokers: {len(nodes)}. The stack needs {least}{why}."
        yield failed("nodes", text, command="kubectl describe nodes")
    elif away := [name_of(node) for node in cluster.items("nodes") if not _takes_pods(node)]:
        text = f"These are not ready, or are cordoned: {', '.join(away)}."
        yield warning("nodes", text, command=f"kubectl describe node {away[0]}")
    else:
        kinds = " and ".join(sorted(processors(stack, cluster))) or "unknown"
        yield ok("nodes", f"Nodes for the application: {len(nodes)}. Their processor is {kinds}.")


def _takes_pods(node: Object) -> bool:
    return is_true(node, "Ready") and not node["spec"].get("unschedulable")
