"""Checks for conflicts over operators and namespaces, which a cluster can have only once.

Objects that the stack has created, and operators that stacks share, never count as conflicts. A deployed stack never
gets a setting that changes who installs an operator.
"""

from collections.abc import Iterator, Mapping
from shlex import quote

from eco2._cli import program
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.manifests import required_manifest_keys
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, is_true, labels_of, name_of, namespace_of, namespaced_name
from eco2._project.declarations import DATABASE, DEFINITIONS
from eco2._project.stack_file import CLUSTER, POSTGRES, PROMETHEUS, TOPOLOGY
from eco2._routing.versions import Version, format_version, parse_version
from infra.library.engine.resource_types import RABBITMQ_CLUSTER, RABBITMQ_PREFIX
from infra.library.kubernetes.labels import PART_OF
from infra.library.kubernetes.ownership import OWNER, get_annotation
from infra.library.kubernetes.releases import full_image_version
from infra.library.kubernetes.shared import SHARED
from infra.library.monitoring.targets import OPERATOR
from infra.library.postgres.flows import OPERATOR_NAMESPACE
from infra.library.rabbitmq.cluster import MANAGEMENT_PORT
from infra.library.rabbitmq.flows import TOPOLOGY_OPERATOR
from infra.library.rabbitmq.operators import needs_passwords
from infra.services import namespaces

_BROKERS = DEFINITIONS[CLUSTER]
_QUEUES = DEFINITIONS[TOPOLOGY]
_DATABASES = DEFINITIONS[POSTGRES]
PROMETHEUSES = DEFINITIONS[PROMETHEUS]
_OLDEST_KEDA = (2, 16)
_OLDEST_CLOUDNATIVE_PG = (1, 28)
"""The first release with the field ``failoverQuorum``, which keeps a failover from losing commits."""
_CLOUDNATIVE_PG_WITHOUT_BARMAN = (1, 32)
"""CloudNativePG 1.31.0 announces that this release removes the built-in backups to S3."""


def is_defined(cluster: ClusterClient, resource: str) -> bool:
    return cluster.get("customresourcedefinitions", resource) is not None


def is_foreign_crd(stack: Stack, cluster: ClusterClient, resource: str) -> bool:
    """Whether a CRD keeps the stack from installing its operator. Stacks do not share a running prometheus-operator."""
    definition = cluster.get("customresourcedefinitions", resource)
    if definition is None or resource in stack.list_object_names("CustomResourceDefinition"):
        return False
    return not _is_shared(definition) or (resource == PROMETHEUSES and bool(find_deployment(cluster, OPERATOR)))


def _is_shared(live: Object) -> bool:
    return SHARED in live["metadata"].get("annotations", {})


def find_deployment(cluster: ClusterClient, word: str) -> Object | None:
    """Finds a Deployment by its name or by its Helm labels, which do not depend on the release's name."""
    for deployment in cluster.items("deployments"):
        labels = labels_of(deployment)
        names = (
            name_of(deployment),
            labels.get("app.kubernetes.io/name", ""),
            labels.get("app.kubernetes.io/component", ""),
        )
        if any(word in name for name in names):
            return deployment
    return None


def _get_deployment_image(deployment: Object) -> str:
    containers = deployment["spec"].get("template", {}).get("spec", {}).get("containers")
    return str(containers[0]["image"]) if containers else ""


def _version_from_image_tag(deployment: Object) -> str:
    """Returns the version in the image's tag, or "". A chart's version label may be that of another program."""
    return full_image_version(_get_deployment_image(deployment))


def duplicate_operator_finding(stack: Stack, subject: str, settings: Mapping[str, str], in_program: str) -> Finding:
    text = "The cluster already has this operator, and the stack would install it again."
    if stack.is_deployed:
        return failed_finding(
            subject,
            f"{text} If an update of this stack was interrupted, see "
            "docs/how-to/operations.md#recover-from-an-interrupted-update.",
        )
    if not stack.is_eco2:
        return failed_finding(subject, f"{text} In the program, {in_program}.")
    return failed_finding(subject, text, settings)


def _missing_operator_finding(subject: str, definition: str) -> Finding:
    text = (
        f"The cluster has the CRD {definition}, but not its operator. Install the operator. Deleting the CRD deletes "
        f"its objects and their data, so do that only if `kubectl get {definition} --all-namespaces` lists none."
    )
    return failed_finding(subject, text)


def _unknown_version_finding(subject: str, operator: Object, oldest: Version) -> Finding:
    text = f"Eco² cannot tell the version of {namespaced_name(operator)}. It must be {format_version(oldest)} or later."
    return warning_finding(subject, text)


def _check_operator_namespace(
    stack: Stack, subject: str, operator: Object | None, key: str, *, is_setting: bool = True
) -> Finding:
    """Checks the namespace of an operator that the stack uses but does not install."""
    if operator is None:
        return failed_finding(subject, "The stack needs this operator, but its Deployment was not found. Install it.")
    namespace = namespace_of(operator)
    if is_setting and stack.get(key) != namespace:
        return failed_finding(
            subject, f"The operator runs in {namespace}, which the NetworkPolicies would block.", {key: namespace}
        )
    status = operator.get("status", {})
    if operator["spec"].get("replicas") == 0 or (status.get("unavailableReplicas") and not status.get("readyReplicas")):
        command = f"kubectl -n {namespace} describe deployment {name_of(operator)}"
        return warning_finding(subject, f"The cluster's operator in {namespace} has no ready pod.", command=command)
    return ok_finding(subject, f"The stack uses the cluster's operator in {namespace}.")


def check_rabbitmq(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    subject = "rabbitmq operators"
    key = "rabbitmqOperatorsNamespace"
    operator = find_deployment(cluster, "messaging-topology-operator")
    foreign = [resource for resource in (_BROKERS, _QUEUES) if is_foreign_crd(stack, cluster, resource)]
    if CLUSTER not in required_manifest_keys(stack):
        if stack.is_eco2 or _has_rabbitmq_objects(stack):
            yield _check_operator_namespace(stack, subject, operator, key, is_setting=stack.is_eco2)
            yield from _check_existing_rabbitmq_operators(stack, cluster, subject, operator)
    elif not foreign:
        yield ok_finding(subject, "The stack installs the operators, or shares those of other stacks.")
    elif operator is None or not is_defined(cluster, _BROKERS):
        text = (
            f"The cluster has the CRD {foreign[0]}, but lacks the cluster operator or the topology operator. "
            "Install the missing one: the stack installs both or neither."
        )
        yield failed_finding(subject, text)
    else:
        namespace = namespace_of(operator)
        settings = {"rabbitmqOperators": "existing"} | ({key: namespace} if namespace != stack.get(key) else {})
        arguments = f'pass install_operators=False, operators_namespace="{namespace}" to RabbitMQ'
        yield duplicate_operator_finding(stack, subject, settings, arguments)
        yield from _check_existing_rabbitmq_operators(stack, cluster, subject, operator)


def _has_rabbitmq_objects(stack: Stack) -> bool:
    return any(obj["type"].startswith(RABBITMQ_PREFIX) for obj in stack.declarations.list_objects())


def _check_existing_rabbitmq_operators(
    stack: Stack, cluster: ClusterClient, subject: str, topology: Object | None
) -> Iterator[Finding]:
    """Checks what a stack needs in order to use operators that it does not install."""
    if topology is None:
        return
    yield from _check_topology_version(stack, topology)
    has_broker = (
        not stack.has_setting("rabbitmqExisting")
        if stack.is_eco2
        else stack.declarations.list_objects(RABBITMQ_CLUSTER)
    )
    if has_broker:
        yield from _check_operator_is_shared(cluster, subject, topology)
        yield from _check_same_namespace(cluster, topology)


def _check_topology_version(stack: Stack, operator: Object) -> Iterator[Finding]:
    """Checks the version. The stack must create its users' passwords from version 1.20 on, but not before."""
    subject = "topology operator"
    key = "topologyOperatorVersion"
    version = _version_from_image_tag(operator)
    image = _get_deployment_image(operator)
    if version and needs_passwords(parse_version(version)) != needs_passwords(parse_version(stack.get(key))):
        text = f"The cluster runs version {version}. The stack needs to know that to create RabbitMQ users."
        yield failed_finding(subject, text, {key: version})
    elif image and not version and not stack.has_setting(key):
        yield warning_finding(
            subject, f"The image {image} has no version in its tag. Set eco2:{key} to the version it runs."
        )


def _check_same_namespace(cluster: ClusterClient, topology: Object) -> Iterator[Finding]:
    operator = find_deployment(cluster, "rabbitmq-cluster-operator")
    if operator and namespace_of(operator) != namespace_of(topology):
        text = (
            f"The operator runs in {namespace_of(operator)}, but the brokers accept only operators in "
            f"{namespace_of(topology)}. Newer releases call the management API: add a NetworkPolicy that opens the "
            f"brokers' port {MANAGEMENT_PORT} to it."
        )
        yield warning_finding("cluster operator", text)


def _check_operator_is_shared(cluster: ClusterClient, subject: str, operator: Object) -> Iterator[Finding]:
    """Reports another Eco² stack's topology operator, which reaches only that stack's broker unless it is shared."""
    policy = cluster.get("networkpolicies", TOPOLOGY_OPERATOR.name, namespace_of(operator))
    if policy is None or labels_of(policy).get("app.kubernetes.io/part-of") != PART_OF:
        return
    if cluster.get("networkpolicies", f"{TOPOLOGY_OPERATOR.name}-shared", namespace_of(operator)):
        return
    peers = (peer for rule in policy["spec"].get("egress") or () for peer in rule.get("to") or ())
    if {"namespaceSelector": {}} not in peers:
        text = (
            "The operators belong to another stack, and may call only its broker. In that stack, set "
            "eco2:rabbitmqOperators to shared and run `pulumi up`."
        )
        yield failed_finding(subject, text)


def check_existing_broker(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if not (stack.is_eco2 and stack.has_setting("rabbitmqExisting")):
        return
    name = stack.get("rabbitmqExisting")
    namespace = stack.get("rabbitmqExistingNamespace")
    if (broker := cluster.get(_BROKERS, name, namespace)) is None:
        yield failed_finding("broker", f"The cluster has no RabbitmqCluster {namespace}/{name}.")
        return
    annotation = "rabbitmq.com/topology-allowed-namespaces"
    allowed = list(filter(None, broker["metadata"].get("annotations", {}).get(annotation, "").split(",")))
    if "*" in allowed or set(namespaces.APP) <= set(allowed):
        yield ok_finding("broker", f"The stack may add its vhost to {namespace}/{name}.")
    else:
        combined = ",".join(dict.fromkeys([*allowed, *namespaces.APP]))
        command = (
            f"kubectl -n {namespace} annotate --overwrite rabbitmqcluster {name} {quote(f'{annotation}={combined}')}"
        )
        yield failed_finding(
            "broker",
            f"{namespace}/{name} does not allow topology objects from the stack's namespaces.",
            command=command,
        )


def check_postgres(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    subject = "cloudnative-pg"
    key = "postgresOperatorNamespace"
    if not _has_replicated_postgres(stack):
        return
    operator = find_deployment(cluster, "cloudnative-pg")
    is_of_others = POSTGRES not in required_manifest_keys(stack) or is_foreign_crd(stack, cluster, _DATABASES)
    version = find_cloudnative_pg_version(operator) if operator and is_of_others else ""
    if operator and is_of_others and not version:
        yield _unknown_version_finding(subject, operator, _OLDEST_CLOUDNATIVE_PG)
    if () < parse_version(version) < _OLDEST_CLOUDNATIVE_PG:
        oldest = format_version(_OLDEST_CLOUDNATIVE_PG)
        text = (
            f"The cluster runs version {version}, which has no quorum-based failover. Upgrade it to {oldest} or later."
        )
        yield failed_finding(subject, text)
    elif POSTGRES not in required_manifest_keys(stack):
        if parse_version(version) >= _CLOUDNATIVE_PG_WITHOUT_BARMAN and stack.has_setting("backupUrl"):
            text = f"Version {version} may lack barmanObjectStore, which the backups need. Check its release notes."
            yield warning_finding("backups", text)
        if stack.is_eco2:
            yield _check_operator_namespace(stack, subject, operator, key)
    elif not is_of_others:
        yield ok_finding(subject, "The stack installs the operator, or shares that of other stacks.")
    elif operator is None:
        yield _missing_operator_finding(subject, _DATABASES)
    else:
        namespace = namespace_of(operator)
        settings = {"postgresOperator": "existing"} | ({key: namespace} if namespace != stack.get(key) else {})
        yield duplicate_operator_finding(
            stack, subject, settings, f'pass install_operator=False, operator_namespace="{namespace}" to PostgreSQL'
        )


def _has_replicated_postgres(stack: Stack) -> bool:
    if stack.is_eco2:
        return program.load_settings(stack).has_replicated_postgres
    return bool(stack.declarations.list_objects(DATABASE))


def find_cloudnative_pg_version(operator: Object) -> str:
    """Returns the version in the image's tag, in the stack's annotation or in the chart's label, or ""."""
    label = labels_of(operator).get("app.kubernetes.io/version", "")
    images = (_get_deployment_image(operator), get_annotation(operator["metadata"], SHARED), f"operator:{label}")
    return next(filter(None, map(full_image_version, images)), "")


def check_add_ons(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks the add-ons that some settings need and that the stack never installs."""
    scaling = {stack.get("workerScaling"), stack.get("apiScaling")}
    if not stack.is_eco2:
        scaling |= stack.declarations.list_autoscalers()
    if "keda" in scaling:
        keda = find_deployment(cluster, "keda-operator")
        version = labels_of(keda).get("app.kubernetes.io/version", "") if keda else ""
        if keda and not parse_version(version):
            yield _unknown_version_finding("keda", keda, _OLDEST_KEDA)
        if () < parse_version(version) < _OLDEST_KEDA:
            yield failed_finding(
                "keda", f"The cluster runs KEDA {version}. Install {format_version(_OLDEST_KEDA)} or later."
            )
        else:
            yield _check_operator_namespace(stack, "keda", keda, "kedaNamespace")
    if "hpa" in scaling:
        if is_true(cluster.get("apiservices", "v1beta1.metrics.k8s.io") or {}, "Available"):
            yield ok_finding("metrics-server", "The metrics API is available.")
        else:
            yield failed_finding(
                "metrics-server", "Scaling by hpa needs metrics-server, which is unavailable. Install it."
            )
    if stack.get("eventBus") == "kafka" and not stack.has_setting("kafkaBootstrap"):
        yield _check_operator_namespace(
            stack, "strimzi", find_deployment(cluster, "strimzi-cluster-operator"), "strimziNamespace"
        )
    if stack.is_on("topologyWebhooks") and not is_defined(cluster, "certificates.cert-manager.io"):
        text = (
            "With topologyWebhooks, the manifests of RabbitMQ's operators need cert-manager, which the cluster does "
            "not have. Install it, or set eco2:topologyWebhooks to false."
        )
        yield failed_finding("cert-manager", text)


def check_namespaces(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks the namespaces of Eco²'s own stack. Those of other programs are unknown."""
    if not stack.is_eco2:
        return
    settings = program.load_settings(stack)
    needed = dict.fromkeys(namespaces.ALL, True) | {
        namespaces.OPERATORS: settings.rabbitmq.own_operators,
        namespaces.RABBITMQ: not settings.rabbitmq.existing,
        namespaces.EVENTS: settings.kafka.is_used,
        namespaces.MONITORING: settings.monitoring.operator,
        namespaces.RULES: not settings.monitoring.operator,
        OPERATOR_NAMESPACE: settings.installs_postgres_operator,
    }
    exclusive = {name_of(found): found["metadata"] for found in cluster.items("namespaces") if not _is_shared(found)}
    foreign_namespaces = exclusive.keys() - set(stack.list_object_names("Namespace"))
    if taken := [name for name, is_needed in needed.items() if is_needed and name in foreign_namespaces]:
        owners = {get_annotation(exclusive[name], OWNER) for name in taken}
        named = " and ".join(f"the stack {owner}" if owner else "an unknown owner" for owner in sorted(owners))
        text = (
            f"These namespaces already exist: {', '.join(taken)}. They belong to {named}, and may hold data. Eco²'s "
            "own stack needs these names, so use another cluster. See docs/how-to/several-stacks.md."
        )
        yield failed_finding("namespaces", text)
    else:
        yield ok_finding("namespaces", "The stack's namespaces do not conflict with existing ones.")
