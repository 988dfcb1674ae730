"""Checks the nodes and the StorageClass that the stack's pods and volumes need."""

from collections.abc import Iterator

from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.preflight.platforms import (
    AUTO_MODE_DRIVER,
    has_driver,
    has_node_autoscaler,
    has_node_pool,
    is_auto_mode,
    open_node_pools,
)
from eco2._cli.preflight.replicas import count_brokers, count_store_replicas, describe_fewer_replicas
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, is_true, labels_of, name_of
from infra.library.kubernetes.placement import DOMAIN

_DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
_EBS = "ebs.csi.aws.com"
EBS_PROVISIONERS = (_EBS, "kubernetes.io/aws-ebs")
_ARCHITECTURE = "kubernetes.io/arch"


def creates_data_nodes(stack: Stack) -> bool:
    return stack.is_eco2 and stack.has_setting("awsClusterName")


def creates_storage_class(stack: Stack) -> bool:
    return stack.is_eco2 and stack.has_setting("awsClusterName") and stack.is_on("awsEbsCsi")


def has_ebs_driver(cluster: ClusterClient) -> bool:
    return has_driver(cluster, _EBS)


def _read_storage_classes(cluster: ClusterClient) -> dict[str, Object]:
    return {name_of(storage_class): storage_class for storage_class in cluster.items("storageclasses")}


def find_storage_class(stack: Stack, cluster: ClusterClient) -> Object | None:
    """Returns the class of the stack's volumes, if the cluster has it."""
    classes = _read_storage_classes(cluster)
    return classes.get(stack.get("storageClass") or _default_storage_class(classes))


def check_storage(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    classes = _read_storage_classes(cluster)
    wanted = stack.get("storageClass")
    default = _default_storage_class(classes)
    if creates_storage_class(stack):
        if wanted in classes and wanted not in stack.list_object_names("StorageClass"):
            text = (
                f"The stack would create the StorageClass {wanted}, which exists. Set eco2:storageClass to another "
                "name."
            )
            yield failed_finding("storage", text, None if stack.is_deployed else {"storageClass": f"eco2-{wanted}"})
        else:
            yield ok_finding("storage", f"The stack creates the StorageClass {wanted}.")
    elif (used := find_storage_class(stack, cluster)) and not _storage_class_problem(used, cluster):
        yield ok_finding("storage", f"Volumes use the StorageClass {name_of(used)}.")
    elif used:
        yield failed_finding("storage", _storage_class_problem(used, cluster))
    else:
        usable = [name for name, storage_class in classes.items() if not _storage_class_problem(storage_class, cluster)]
        if classes and not usable:
            yield failed_finding("storage", _storage_class_problem(next(iter(classes.values())), cluster))
        else:
            yield _missing_class_finding(stack, usable, default if default in usable else "")


def _storage_class_problem(storage_class: Object, cluster: ClusterClient) -> str:
    """Returns why a class cannot provide volumes in this cluster, or ""."""
    name = name_of(storage_class)
    provisioner = storage_class["provisioner"]
    if provisioner == AUTO_MODE_DRIVER and not is_auto_mode(cluster):
        return f"The class {name} needs nodes of EKS Auto Mode, and the cluster has none. Choose another class."
    if provisioner not in EBS_PROVISIONERS:
        return ""
    if is_auto_mode(cluster):
        return (
            f"Nodes of EKS Auto Mode cannot mount volumes of the class {name}. Create a StorageClass with the "
            f"provisioner {AUTO_MODE_DRIVER}, and name it with --storage-class."
        )
    return "" if has_ebs_driver(cluster) else f"The class {name} needs the add-on aws-ebs-csi-driver. Install it."


def _default_storage_class(classes: dict[str, Object]) -> str:
    """Returns the default class. If several are marked, Kubernetes uses the newest."""
    marked = [
        storage_class
        for storage_class in classes.values()
        if storage_class["metadata"].get("annotations", {}).get(_DEFAULT_CLASS) == "true"
    ]
    return (
        name_of(max(marked, key=lambda storage_class: storage_class["metadata"].get("creationTimestamp", "")))
        if marked
        else ""
    )


def _missing_class_finding(stack: Stack, available: list[str], default: str) -> Finding:
    wanted = stack.get("storageClass")
    problem = f"The cluster has no StorageClass {wanted}." if wanted else "The cluster has no default StorageClass."
    if stack.is_deployed:
        return failed_finding(
            "storage", f"{problem} Create it: the class of a deployed stack's volumes cannot be changed."
        )
    if not available:
        return failed_finding("storage", "The cluster has no StorageClass. Install a volume provisioner.")
    if default or len(available) == 1:
        return failed_finding("storage", problem, {"storageClass": default or available[0]})
    command = f"eco2 setup --stack {stack.name} --storage-class NAME"
    return failed_finding("storage", f"{problem} Choose one of {', '.join(available)}.", command=command)


def _find_blocking_taints(node: Object) -> set[str]:
    """Returns the taints that block scheduling, except those for temporary node conditions."""
    taints = (taint for taint in node["spec"].get("taints") or () if taint["effect"] != "PreferNoSchedule")
    permanent = (taint for taint in taints if not taint["key"].startswith("node.kubernetes.io/"))
    return {f"{taint['key']}={taint.get('value', '')}:{taint['effect']}" for taint in permanent}


def _is_in_domain(node: Object, domain: str) -> bool:
    return bool(domain) and labels_of(node).get(DOMAIN) == domain


def find_application_nodes(stack: Stack, cluster: ClusterClient) -> list[Object]:
    """Returns the nodes that can run the stack's pods other than the brokers."""
    domain = stack.get("rabbitmqNodeDomain")
    nodes = (node for node in cluster.items("nodes") if labels_of(node).get("kubernetes.io/os") != "windows")
    return [node for node in nodes if not _find_blocking_taints(node) and not _is_in_domain(node, domain)]


def node_architectures(stack: Stack, cluster: ClusterClient) -> set[str]:
    """Returns the architectures of the application's nodes, including those that a NodePool may create."""
    rules = (rule for pool in open_node_pools(cluster) for rule in pool.get("requirements") or ())
    future = (rule["values"] for rule in rules if (rule["key"], rule["operator"]) == (_ARCHITECTURE, "In"))
    present = {labels_of(node).get(_ARCHITECTURE, "") for node in find_application_nodes(stack, cluster)}
    return present.union(*future) - {""}


def may_add_nodes(cluster: ClusterClient) -> bool:
    """Returns whether the cluster may add nodes. A cluster without nodes may have an autoscaler."""
    return not cluster.items("nodes") or has_node_autoscaler(cluster)


def check_data_nodes(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if stack.has_setting("rabbitmqExisting"):
        return
    subject = "data nodes"
    domain = stack.get("rabbitmqNodeDomain")
    brokers = count_brokers(stack)
    taint = f"{DOMAIN}={domain}:NoSchedule"
    labelled = [node for node in cluster.items("nodes") if _is_in_domain(node, domain)]
    usable = (
        [node for node in labelled if _find_blocking_taints(node) <= {taint}]
        if domain
        else find_application_nodes(stack, cluster)
    )
    criteria = f"with the label {DOMAIN}={domain} and no other taint" if domain else "without a taint"
    has_pool = bool(domain) and has_node_pool(cluster, DOMAIN, domain)
    if creates_data_nodes(stack) and not stack.is_deployed:
        yield ok_finding(subject, "The stack creates the brokers' nodes.")
    elif domain and not labelled and not has_pool and not stack.is_deployed:
        text = f"No node has the label {DOMAIN}={domain}, so the brokers have to share nodes with other pods."
        yield failed_finding(subject, text, {"rabbitmqNodeDomain": ""})
    elif len(usable) < brokers and (has_pool if domain else may_add_nodes(cluster)):
        text = (
            f"Each broker needs a node {criteria}. The cluster has {len(usable)} of {brokers}, and must add the rest."
        )
        yield warning_finding(subject, text)
    elif len(usable) < brokers:
        text = f"Each broker needs a node {criteria}. The cluster has {len(usable)} of {brokers}."
        remedy = "Add nodes, or lower eco2:rabbitmqReplicas." if stack.is_eco2 else describe_fewer_replicas(stack)
        fewer = "" if stack.is_deployed or brokers == 1 else f" {remedy}"
        yield failed_finding(
            subject, text + fewer, command=f"kubectl label node NAME {DOMAIN}={domain}" if domain else ""
        )
    elif untainted := [name_of(node) for node in usable if domain and not _find_blocking_taints(node)]:
        command = f"kubectl taint node {' '.join(untainted)} {taint}"
        yield warning_finding(
            subject, "The brokers' nodes have no taint, so other pods may run on them.", command=command
        )
    else:
        names = ", ".join(map(name_of, usable)) if domain else "any node"
        yield ok_finding(subject, f"The brokers may run on {names}.")


def check_application_nodes(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    nodes = find_application_nodes(stack, cluster)
    minimum = count_store_replicas(stack)
    if len(nodes) < minimum and may_add_nodes(cluster):
        text = (
            f"Nodes for the application: {len(nodes)}. The stack needs at least {minimum}, and its pods stay pending "
            "until the cluster adds them."
        )
        unchecked = " Images are checked only against the processor architecture that you give to setup."
        yield warning_finding("nodes", text + ("" if node_architectures(stack, cluster) else unchecked))
    elif len(nodes) < minimum:
        reason = " for highAvailability" if stack.is_on("highAvailability") else ""
        text = f"Untainted nodes, excluding the brokers' nodes: {len(nodes)}. The stack needs {minimum}{reason}."
        if minimum > 1 and not stack.is_eco2 and not stack.is_deployed:
            text += f" {describe_fewer_replicas(stack)}"
        yield failed_finding("nodes", text, command="kubectl describe nodes")
    elif unschedulable := [name_of(node) for node in cluster.items("nodes") if not _is_schedulable(node)]:
        text = f"These nodes are not ready or are cordoned: {', '.join(unschedulable)}."
        yield warning_finding("nodes", text, command=f"kubectl describe node {unschedulable[0]}")
    else:
        kinds = " and ".join(sorted(node_architectures(stack, cluster))) or "unknown"
        yield ok_finding("nodes", f"Nodes for the application: {len(nodes)}. Their architecture is {kinds}.")


def _is_schedulable(node: Object) -> bool:
    return is_true(node, "Ready") and not node["spec"].get("unschedulable")
