"""Rules that keep a service available during node drains, updates and hangs."""

from dataclasses import replace

from ..celery_apps import COMPONENT, LONGEST_TASK, NODE_GROUP, celery_process
from ..resources import UNKNOWN, Part, Resource, Stack, has_unknown
from ..rule import Setting, Violations, is_named, rule
from ..workloads import MONITORING, POSTGRES, Pods, list_all_pods, max_replicas, pod_rule
from .clients import CONSUMES, get_annotation_names

SERVERS = ("Deployment", "StatefulSet", "DaemonSet")
HOSTNAME = "kubernetes.io/hostname"
AFFINITY = "affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution"
ANTI_AFFINITY = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"
CONSTRAINTS = "topologySpreadConstraints"
SINGLETONS = ["*/celery-beat", "*/redis", "*/postgres"]
APART = {"podAntiAffinityType": ("required",), "topologyKey": (HOSTNAME, None), "enablePodAntiAffinity": (True, None)}
"""The settings that make CloudNativePG put each instance on its own node."""


def spreads_across_nodes(term: Part, pods: Pods) -> bool:
    """Returns whether an affinity term or spread constraint selects these pods and applies per node."""
    return term.get("topologyKey") == HOSTNAME and pods.is_selected_by(term.get("labelSelector"))


def share_a_node(pods: Pods) -> bool:
    """Whether they are a node group that an affinity keeps together. A budget would block every drain of that node."""
    return NODE_GROUP in pods.labels and any(spreads_across_nodes(term, pods) for term in pods.list_items(AFFINITY))


@pod_rule(remedy="Add this probe to the container")
def require_probes(pods: Pods) -> Violations:
    """Every container of a server has a liveness probe, and every such pod has a readiness probe."""
    if pods.resource.kind not in SERVERS:
        return
    for container in pods.running:
        if not container.get("livenessProbe"):
            yield container.make_violation("livenessProbe", "a probe, so that a hung process is restarted")
    if pods.running and not any(container.get("readinessProbe") for container in pods.running):
        yield pods.running[0].make_violation("readinessProbe", "a probe, so that an update waits for the new pods")


@rule(remedy="Add a topology spread constraint with DoNotSchedule, or a required pod anti-affinity")
def spread_replicas(stack: Stack) -> Violations:
    """Replicated and autoscaled pods run on different nodes, unless a `SharedVolume` ties them to one."""
    for pods in list_all_pods(stack):
        kind = pods.resource.kind
        replicas = max_replicas(stack, pods) or 1
        if replicas < 2 or share_a_node(pods):
            continue
        if kind == POSTGRES:
            yield from pods.get_part("affinity").must_have(APART)
        elif kind in (*SERVERS, *MONITORING) and not is_spread(pods):
            path = ANTI_AFFINITY if kind in MONITORING else CONSTRAINTS
            wanted = f"one that spreads the {replicas} pods by {HOSTNAME}"
            yield pods.make_violation(path, wanted)


def is_spread(pods: Pods) -> bool:
    strict = [term for term in pods.list_items(CONSTRAINTS) if term.get("whenUnsatisfiable") == "DoNotSchedule"]
    return any(spreads_across_nodes(term, pods) for term in (*strict, *pods.list_items(ANTI_AFFINITY)))


def has_sentinels(workload: Resource) -> bool:
    """Returns whether the Redis servers are configured with Sentinels. An unknown value counts as yes."""
    containers = "spec.template.spec.containers"
    lists = [workload.get(containers), *(container.get("env") for container in workload.list_items(containers))]
    names = [variable.get("name") for variable in workload.list_items(f"{containers}[].env")]
    return "SENTINELS" in names or UNKNOWN in (*lists, *names)


def is_redis(workload: Resource) -> bool:
    """Returns whether the workload runs the Redis servers of one of Eco²'s components."""
    return (workload.labels.get(COMPONENT), workload.labels.get("app.kubernetes.io/part-of")) == ("redis", "eco2")


@rule(
    POSTGRES,
    "StatefulSet",
    remedy="Pass instances=3 to PostgreSQL, and high_availability=True to RedisResults or Redis",
    least=Setting(1, "the minimum number of replicas"),
)
def require_store_replicas(store: Resource, least: int) -> Violations:
    """PostgreSQL and `RedisResults` have enough replicas. A single `Redis` is only an advisory.

    A client of a replicated ``Redis`` must support Sentinel, which many apps do not.
    """
    path = "spec.instances" if store.kind == POSTGRES else "spec.replicas"
    replicas = store.get(path, 1)
    if (store.kind == POSTGRES or is_redis(store)) and replicas < least:
        violation = store.make_violation(path, f"{least} or more, or the loss of a node stops it", replicas)
        yield replace(violation, is_notice=is_redis(store) and not store.is_in_celery_app)


@rule(
    "Deployment",
    "StatefulSet",
    remedy="Set replicas to 1, and a Deployment's strategy to Recreate",
    workloads=Setting(
        SINGLETONS,
        "singletons as namespace/name patterns, in addition to the components' beat and Redis",
    ),
)
def keep_single_pods(workload: Resource, workloads: list[str]) -> Violations:
    """Singletons have one pod: two schedulers would send every task twice, and two stores would split the data.

    Redis servers with Sentinels are exempt, because they replicate.
    """
    if not workload.is_eco2:
        workloads = [pattern for pattern in workloads if pattern not in SINGLETONS]
    if (is_redis(workload) or has_unknown(workload.get("metadata.labels"))) and has_sentinels(workload):
        return
    if is_redis(workload) or celery_process(workload.labels) == "beat" or is_named(workload.full_name, workloads):
        yield from workload.must_be("spec.replicas", 1, None, wanted="1: a second pod repeats the work or splits data")
        if workload.kind == "Deployment":
            wanted = "Recreate: any other update runs two pods for a while"
            yield from workload.must_be("spec.strategy.type", "Recreate", wanted=wanted)


@pod_rule(
    remedy="Raise grace_seconds of its Workload, or lower the setting longest_task_seconds",
    longest_task_seconds=Setting(60, "the longest task in seconds, unless a `Worker` sets `longest_task`"),
)
def require_grace_periods(pods: Pods, longest_task_seconds: int) -> Violations:
    """A worker's grace period is longer than its longest task."""
    seconds = pods.get("terminationGracePeriodSeconds", 30)
    own = get_annotation_names(pods.resource, LONGEST_TASK) if celery_process(pods.labels) else []
    longest = int(own[0]) if own else longest_task_seconds
    if get_annotation_names(pods.resource, CONSUMES) and seconds <= longest:
        wanted = f"more than the {longest} s that a task may take"
        yield pods.make_violation("terminationGracePeriodSeconds", wanted, seconds)


@rule(remedy="Give each workload with several pods one PodDisruptionBudget with max_unavailable=1")
def require_disruption_budgets(stack: Stack) -> Violations:
    """Replicated and autoscaled workloads have a disruption budget. Eco²'s own budgets never block a node drain."""
    everything = list_all_pods(stack)
    selected = {
        budget: [
            pods
            for pods in everything
            if pods.resource.namespace == budget.namespace and pods.is_selected_by(budget.get("spec.selector"))
        ]
        for budget in stack.resources_of_kind("PodDisruptionBudget")
    }
    for budget, own in selected.items():
        # Another budget may be for pods that the rules cannot see, such as those of a Helm release.
        if not budget.is_eco2:
            continue
        if not own:
            yield budget.make_violation("spec.selector", "the labels of the pods to protect", "a selector without pods")
            continue
        yield from budget.must_be("spec.maxUnavailable", 1)
        if any(max_replicas(stack, pods) == 1 for pods in own):
            yield budget.make_violation("spec.selector", "no budget: its node could not be drained", "of a single pod")
    for pods in everything:
        replicas = max_replicas(stack, pods) or 1
        has_budget = any(pods in own for own in selected.values())
        if pods.resource.kind == POSTGRES and pods.get("enablePDB") is not False:
            # The operator makes budgets of its own.
            if has_budget:
                yield pods.make_violation("enablePDB", "false: a pod with two budgets cannot be evicted")
        elif replicas > 1 and not has_budget and not share_a_node(pods):
            yield pods.resource.make_violation(
                "spec.replicas", "a PodDisruptionBudget as well", f"{replicas} without a PodDisruptionBudget"
            )
