"""Finds the root causes of a deployed stack's problems, and omits their consequences.

The checks read the deployed state, so they do not cover later edits of the program.
"""

from collections import defaultdict
from collections.abc import Iterator

from eco2._cli.doctor import pods
from eco2._cli.doctor.brokers import BrokerChecker, is_scaled_to_zero
from eco2._cli.doctor.remedies import describe_command, update_command
from eco2._cli.doctor.snapshot import GRACE_SECONDS, ClusterSnapshot, find_condition, join_names
from eco2._cli.findings import Finding, Severity, failed_finding, ok_finding, quote_message, warning_finding
from eco2._cli.stack import Stack
from eco2._cli.workloads import CONSUMES, find_owning_workload
from eco2._engine.kubectl import ClusterClient, Object, is_ready, name_of, namespace_of, namespaced_name
from eco2._engine.watcher import find_extension_error

_START_SECONDS = 120
"""How long a pod may take to become ready."""
_BALANCER_SECONDS = 180


def check_deployment(stack: Stack, cluster: ClusterClient, snapshot: ClusterSnapshot) -> list[Finding]:
    """Checks volumes, then pods, then brokers. An unready pod is reported only if nothing else explains it."""
    examiner = pods.PodExaminer(stack, cluster, snapshot)
    waiting = pods.find_unready_pods(snapshot)
    pending = _find_pending_claims(snapshot, waiting)
    stopped = _find_stopped_workloads(stack, snapshot, {find_owning_workload(pod) for pod in waiting})
    pod_faults = [
        (pod, examiner.find_fault(pod))
        for pod in waiting
        if not _list_pod_claims(pod) & set(map(namespaced_name, pending))
    ]
    starting = [pod for pod, fault in pod_faults if not fault and snapshot.age_in_seconds(pod) < _START_SECONDS]
    unready = [pod for pod, fault in pod_faults if not fault and pod not in starting]

    def unexplained_findings(suspects: list[Object]) -> list[Finding]:
        return (
            [] if has_failed(found) else pods.fault_findings((pod, examiner.describe_unready(pod)) for pod in suspects)
        )

    found = [*_check_volumes(snapshot, pending), *{finding.text: finding for finding in stopped.values()}.values()]
    found += pods.fault_findings((pod, fault) for pod, fault in pod_faults if fault)
    faulty = [pod for pod, fault in pod_faults if fault]
    found += pods.find_memory_kills(stack, (pod for pod in snapshot.objects_of_kind("Pod") if pod not in faulty))
    # Stores and brokers come first: their clients are not ready without them.
    found += unexplained_findings([pod for pod in unready if not pods.belongs_to_deployment(pod)])
    excused = [pod for pod in waiting if has_failed(found) or pod not in unready]
    if starting:
        found.append(
            warning_finding("pods", f"Pods of {join_names(map(find_owning_workload, starting))} are starting.")
        )
    elif not waiting and not stopped and (ready := sum(map(is_ready, snapshot.objects_of_kind("Pod")))):
        found.append(ok_finding("pods", f"All {ready} pods are ready."))
    found += BrokerChecker(stack, cluster, snapshot, {*stopped, *map(find_owning_workload, excused)}).check_brokers()
    found += unexplained_findings(unready)
    if not has_failed(found) and not starting:
        found += _check_custom_resources(snapshot)
    return found


def load_balancers(snapshot: ClusterSnapshot) -> Iterator[Finding]:
    for service in (
        service for service in snapshot.objects_of_kind("Service") if service["spec"].get("type") == "LoadBalancer"
    ):
        if ingress := service["status"].get("loadBalancer", {}).get("ingress"):
            address = ingress[0].get("hostname") or ingress[0].get("ip")
            yield ok_finding("load balancer", f"{namespaced_name(service)} has the address {address}.")
            continue
        refusals = snapshot.events(service, "SyncLoadBalancerFailed", "FailedBuildModel", "FailedDeployModel")
        reason = quote_message(refusals[0]) if refusals else "the cluster may have no load balancer controller."
        other = " Without one, set eco2:apiServiceType to ClusterIP." if name_of(service) == "scan-api" else ""
        state = failed_finding if refusals or snapshot.age_in_seconds(service) > _BALANCER_SECONDS else warning_finding
        text = f"{namespaced_name(service)} has no address: {reason}{'' if refusals else other}"
        yield state("load balancer", text, command=describe_command(service))


def has_failed(findings: list[Finding]) -> bool:
    return any(finding.state is Severity.FAILED for finding in findings)


def _list_pod_claims(pod: Object) -> set[str]:
    sources = (volume.get("persistentVolumeClaim") for volume in pod["spec"].get("volumes", ()))
    return {f"{namespace_of(pod)}/{source['claimName']}" for source in sources if source}


def _find_pending_claims(snapshot: ClusterSnapshot, waiting: list[Object]) -> list[Object]:
    """Returns the unbound claims that block a pod, except those that only wait for the pod to be scheduled."""
    needed = {claim for pod in waiting for claim in _list_pod_claims(pod)}
    no_node = {
        claim
        for pod in waiting
        if (scheduled := find_condition(pod, "PodScheduled")).get("reason") == "Unschedulable"
        and not any(phrase in scheduled.get("message", "") for phrase in ("PersistentVolumeClaims", "volumes to bind"))
        for claim in _list_pod_claims(pod)
    }
    claims = (
        claim for claim in snapshot.objects_of_kind("PersistentVolumeClaim") if claim["status"].get("phase") != "Bound"
    )
    return [claim for claim in claims if namespaced_name(claim) in needed - no_node]


def _check_volumes(snapshot: ClusterSnapshot, pending: list[Object]) -> Iterator[Finding]:
    """Yields one finding for each StorageClass."""
    by_class = defaultdict(list)
    for claim in pending:
        by_class[claim["spec"].get("storageClassName", "")].append(claim)
    for storage_class, claims in by_class.items():
        oldest = max(claims, key=snapshot.age_in_seconds)
        refusals = snapshot.events(oldest, "ProvisioningFailed", "FailedBinding", "VolumeMismatch")
        provisioner = oldest["metadata"].get("annotations", {}).get("volume.kubernetes.io/storage-provisioner")
        if refusals:
            reason = quote_message(refusals[0])
        elif provisioner:
            reason = f"the provisioner {provisioner} has not created it."
        else:
            reason = "no volume matches the claim."
        state = failed_finding if refusals or snapshot.age_in_seconds(oldest) > GRACE_SECONDS else warning_finding
        remedy = f"Fix or create the StorageClass {storage_class}." if storage_class else "It has no StorageClass."
        text = f"{join_names(map(namespaced_name, claims))}: The volume is pending: {reason} {remedy}"
        text += " Changing eco2:storageClass affects only new claims."
        yield state("volumes", text, command=describe_command(oldest))


def _find_stopped_workloads(stack: Stack, snapshot: ClusterSnapshot, with_waiting_pods: set[str]) -> dict[str, Finding]:
    """Returns a finding for each workload that lacks pods, keyed by NAMESPACE/NAME."""
    refresh_command = update_command(stack, refresh=True)
    workloads = snapshot.objects_of_kind("Deployment", "StatefulSet", "Job")
    gone = {*stack.list_object_names("Deployment"), *stack.list_object_names("StatefulSet")} - set(
        map(namespaced_name, workloads)
    )
    found = dict.fromkeys(
        gone, failed_finding("workloads", f"The cluster lacks {join_names(gone)}.", command=refresh_command)
    )
    for workload in workloads:
        path = namespaced_name(workload)
        ended = find_condition(workload, "Failed")
        if refusal := _pod_rejection_reason(snapshot, workload):
            found[path] = failed_finding(
                "workloads", f"{path} cannot create pods: {quote_message(refusal)}", command=describe_command(workload)
            )
        elif ended.get("status") == "True" and path not in with_waiting_pods:
            text = f"The job {path} has failed: {quote_message(ended.get('message', ''))} An update runs it again."
            found[path] = failed_finding("workloads", text, command=update_command(stack))
        elif (
            workload["spec"].get("replicas") == 0
            and not is_scaled_to_zero(stack, snapshot, workload)
            and not _consumes_queues(workload)
        ):
            found[path] = failed_finding("workloads", f"{path} is scaled to zero.", command=refresh_command)
    return found


def _consumes_queues(workload: Object) -> bool:
    """Returns whether the workload consumes queues. If so, the queue check reports it."""
    return CONSUMES in workload["metadata"].get("annotations", {})


def _pod_rejection_reason(snapshot: ClusterSnapshot, workload: Object) -> str:
    """Returns why the API server rejects the workload's pods, for example an exceeded quota."""
    status = workload["status"]
    if workload["kind"] == "Deployment":
        return str(find_condition(workload, "ReplicaFailure").get("message", ""))
    if workload["kind"] == "Job":
        lacks_pods = not any(status.get(count) for count in ("active", "succeeded", "failed"))
    else:
        lacks_pods = status.get("replicas", 0) < workload["spec"]["replicas"]
    return next(iter(snapshot.events(workload, "FailedCreate")), "") if lacks_pods else ""


def _check_custom_resources(snapshot: ClusterSnapshot) -> Iterator[Finding]:
    """Reports unready objects of KEDA, CloudNativePG and Strimzi."""
    for database in snapshot.objects_of_kind("Database"):
        if error := find_extension_error(database):
            yield failed_finding("extensions", quote_message(error), command=describe_command(database))
    for obj in snapshot.objects_of_kind("ScaledObject", "Cluster", "Kafka"):
        if not is_ready(obj) and snapshot.age_in_seconds(obj) > _START_SECONDS:
            message = (find_condition(obj, "Ready") or find_condition(obj, "NotReady")).get("message")
            reason = quote_message(message or "its operator has not reported a status")
            yield failed_finding(
                "operators",
                f"{obj['kind']} {namespaced_name(obj)} is not ready: {reason}",
                command=describe_command(obj),
            )
