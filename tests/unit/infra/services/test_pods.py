"""Every pod that the stacks make, the operators' and the brokers' included, satisfies Pod Security ``restricted``."""

from collections.abc import Iterator
from typing import Any

import pytest

from infra.library.kubernetes.resources import amount
from tests.common.additions import ADDED_WORKERS
from tests.common.infra.services import WORKLOADS
from tests.common.recording import Recording

ALLOWED_VOLUMES = {
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "persistentVolumeClaim",
    "projected",
    "secret",
}
FORBIDDEN = ("hostNetwork", "hostPID", "hostIPC", "hostUsers")

Pod = dict[str, Any]
JOBS = ("character-migration", "character-warm-up")
OWN_WORKLOADS = (*WORKLOADS, *JOBS)


def pods(stack: Recording) -> Iterator[tuple[str, Pod]]:
    for kind in ("Deployment", "StatefulSet"):
        for resource in stack.of_kind(kind):
            yield resource.metadata["name"], resource.spec["template"]["spec"]
    for resource in stack.of_kind("Job"):
        yield resource.name, resource.spec["template"]["spec"]
    for cluster in stack.of_kind("RabbitmqCluster"):
        yield cluster.metadata["name"], cluster.spec["override"]["statefulSet"]["spec"]["template"]["spec"]


def containers(pod: Pod) -> list[Pod]:
    return [*pod.get("initContainers", []), *pod["containers"]]


def violations(pod: Pod) -> list[str]:
    """Returns the pod's violations of the ``restricted`` Pod Security Standard."""
    context = pod.get("securityContext", {})
    found = [name for name in FORBIDDEN if pod.get(name)]
    found += [f"volume {v['name']}" for v in pod.get("volumes", []) if not ALLOWED_VOLUMES & set(v)]
    if not context.get("runAsNonRoot") or context.get("runAsUser") == 0:
        found.append("may run as root")
    if context.get("seccompProfile", {}).get("type") != "RuntimeDefault":
        found.append("no seccomp profile")
    for container in containers(pod):
        security = container.get("securityContext", {})
        if security.get("allowPrivilegeEscalation") is not False or security.get("privileged"):
            found.append(f"{container['name']} may gain privileges")
        if security.get("capabilities", {}).get("drop") != ["ALL"] or security["capabilities"].get("add"):
            found.append(f"{container['name']} keeps capabilities")
        if any("hostPort" in port for port in container.get("ports", [])):
            found.append(f"{container['name']} takes a port of the node")
    return found


def test_security_check_rejects_bare_pod() -> None:
    assert len(violations({"containers": [{"name": "x"}]})) == 4


def test_every_pod_meets_restricted_security_standard(each_stack: Recording) -> None:
    found = {name: violations(pod) for name, pod in pods(each_stack)}
    assert set(found) >= {*OWN_WORKLOADS, "eco2-rabbitmq", "rabbitmq-cluster-operator", "messaging-topology-operator"}
    assert not any(found.values()), found


def test_namespaces_enforce_pinned_restricted_standard(each_stack: Recording) -> None:
    for namespace in each_stack.of_kind("Namespace"):
        labels = namespace.metadata["labels"]
        assert labels["pod-security.kubernetes.io/enforce"] == "restricted"
        assert labels["pod-security.kubernetes.io/enforce-version"].startswith("v1.")


def test_requests_do_not_exceed_limits(each_stack: Recording) -> None:
    sized = [(name, c["resources"]) for name, pod in pods(each_stack) for c in pod["containers"] if "resources" in c]
    made_by_operators = [*each_stack.of_kind("RabbitmqCluster"), *each_stack.of_kind("Prometheus")]
    sized += [(resource.name, resource.spec["resources"]) for resource in made_by_operators]
    operators = 3
    exporters = 2
    assert len(sized) == len(OWN_WORKLOADS) + operators + exporters + len(made_by_operators), (
        "unexpected number of containers with requests and limits"
    )
    for name, resources in sized:
        for kind in ("cpu", "memory", "ephemeral-storage"):
            assert amount(resources["requests"][kind]) <= amount(resources["limits"][kind]), f"{name}: {kind}"


def test_tmp_size_fits_ephemeral_storage_limit(each_stack: Recording) -> None:
    for name, pod in pods(each_stack):
        for volume in pod.get("volumes", []):
            if limit := volume.get("emptyDir", {}).get("sizeLimit"):
                allowed = sum(
                    amount(container["resources"]["limits"]["ephemeral-storage"]) for container in pod["containers"]
                )
                assert amount(limit) < allowed, name


def test_api_requests_ephemeral_storage_for_uploads(dev: Recording) -> None:
    pod = dev.one("Deployment", "scan-api").spec["template"]["spec"]
    [tmp] = (volume["emptyDir"]["sizeLimit"] for volume in pod["volumes"] if volume["name"] == "tmp")
    assert pod["containers"][0]["resources"]["requests"]["ephemeral-storage"] == tmp


DEV_NODE = 2.0
"""The cores of the development node that runs everything except the broker."""
OTHERS = 0.52
"""The CPU requests of the operators and of the cluster's own services, such as DNS and storage."""
CPU_HEADROOM = 0.3
"""The cores reserved for Jobs, and for the extra pods during a rollout."""


def test_dev_stack_fits_two_core_node_during_update(dev: Recording) -> None:
    built_in = set(WORKLOADS) - {worker.name for worker in ADDED_WORKERS}
    requested = sum(
        amount(container["resources"]["requests"]["cpu"]) * resource.spec["replicas"]
        for kind in ("Deployment", "StatefulSet")
        for resource in dev.of_kind(kind)
        if resource.metadata["name"] in built_in
        for container in resource.spec["template"]["spec"]["containers"]
    )
    requested += amount(dev.one("Prometheus", "prometheus").spec["resources"]["requests"]["cpu"])
    assert requested + OTHERS + CPU_HEADROOM <= DEV_NODE, "the node has no room for the pods of a rolling update"


def test_no_container_has_plaintext_secret(each_stack: Recording) -> None:
    for name, pod in pods(each_stack):
        for variable in (entry for container in containers(pod) for entry in container.get("env", [])):
            is_path = variable["name"].endswith("_FILE")
            if not is_path and any(word in variable["name"] for word in ("PASSWORD", "KEY", "TOKEN", "SECRET")):
                assert "secretKeyRef" in variable.get("valueFrom", {}), f"{name} has {variable['name']} in plaintext"


@pytest.mark.parametrize("name", OWN_WORKLOADS)
def test_our_pods_have_a_read_only_root_and_no_token(name: str, each_stack: Recording) -> None:
    pod = dict(pods(each_stack))[name]
    assert pod["automountServiceAccountToken"] is False
    assert pod["enableServiceLinks"] is False
    assert pod["serviceAccountName"] == name
    assert pod["securityContext"]["runAsUser"] > 10000, "the UID could belong to a user on the node"
    assert all(container["securityContext"]["readOnlyRootFilesystem"] for container in pod["containers"])


@pytest.mark.parametrize("name", WORKLOADS)
def test_services_have_probes(name: str, each_stack: Recording) -> None:
    pod = dict(pods(each_stack))[name]
    # Check only the main container: a store's metrics sidecar must not affect readiness.
    container, *_ = pod["containers"]
    for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
        assert probe in container


@pytest.mark.parametrize("name", OWN_WORKLOADS)
def test_app_pods_avoid_broker_nodes(name: str, each_stack: Recording) -> None:
    pod = dict(pods(each_stack))[name]
    terms = pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
    assert terms == [{"matchExpressions": [{"key": "domain", "operator": "NotIn", "values": ["data"]}]}]


def test_only_brokers_require_specific_nodes(each_stack: Recording) -> None:
    for name, pod in pods(each_stack):
        affinity = pod.get("affinity", {}).get("nodeAffinity", {})
        terms = affinity.get("requiredDuringSchedulingIgnoredDuringExecution", {}).get("nodeSelectorTerms", [])
        operators = {rule["operator"] for term in terms for rule in term["matchExpressions"]}
        assert operators <= {"NotIn"}, f"{name} has a node affinity that requires specific nodes"
        assert set(pod.get("nodeSelector", {})) <= {"kubernetes.io/os"}, (
            f"{name} has a node selector that requires specific nodes"
        )


def test_workload_selector_matches_pod_labels(each_stack: Recording) -> None:
    for kind in ("Deployment", "StatefulSet"):
        for resource in each_stack.of_kind(kind):
            selector = resource.spec["selector"]["matchLabels"].items()
            assert selector <= resource.spec["template"]["metadata"]["labels"].items()


def test_service_selects_pods_that_exist(each_stack: Recording) -> None:
    pod_labels = [
        m.spec["template"]["metadata"]["labels"]
        for kind in ("Deployment", "StatefulSet")
        for m in each_stack.of_kind(kind)
    ]
    pod_labels += [m.spec["podMetadata"]["labels"] for m in each_stack.of_kind("Prometheus")]
    for service in each_stack.of_kind("Service"):
        selector = service.spec["selector"].items()
        assert any(selector <= labels.items() for labels in pod_labels), f"{service.name} selects no pods"


def test_workloads_with_several_pods_are_spread(prod: Recording) -> None:
    for resource in prod.of_kind("Deployment"):
        if resource.spec["replicas"] > 1:
            by_node, _by_zone = resource.spec["template"]["spec"]["topologySpreadConstraints"]
            assert by_node["topologyKey"] == "kubernetes.io/hostname"
            assert by_node["whenUnsatisfiable"] == "DoNotSchedule", f"all pods of {resource.name} could run on one node"
            assert by_node["nodeTaintsPolicy"] == "Honor", "a failed node would block scheduling"
