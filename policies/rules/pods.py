"""Rules for pods: all of Pod Security ``restricted``, and protections for the node.

https://kubernetes.io/docs/concepts/security/pod-security-standards/
"""

from eco2._routing.quantities import parse_quantity

from ..resources import Part, as_mapping, as_sequence
from ..rule import Violations
from ..workloads import ALERTMANAGER, CLUSTER, MONITORING, POSTGRES, Pods, PodTemplate, pod_rule

VOLUMES = (
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
)
SYSCTLS = (
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
)
CONFINED = ("RuntimeDefault", "Localhost")
KERNEL_SETTINGS = {
    "procMount": ("Default", None),
    "appArmorProfile.type": (*CONFINED, None),
    "windowsOptions.hostProcess": (False, None),
    "seLinuxOptions.type": ("container_t", "container_init_t", "container_kvm_t", "container_engine_t", "", None),
    "seLinuxOptions.user": (None, ""),
    "seLinuxOptions.role": (None, ""),
}
"""The safe values of each security context field. None means that it is unset."""

SECURITY = "Set this field in the securityContext of the pod or container"


def containers_to_check(pods: Pods) -> list[Part]:
    """The containers that the resource itself describes. The operator hardens those of Prometheus and Alertmanager."""
    return [] if pods.resource.kind in MONITORING and not isinstance(pods, PodTemplate) else pods.containers


def security_setting_source(pods: Pods, container: Part, path: str) -> Part:
    """Returns the part that decides a security setting. A container's value overrides the pod's."""
    return pods if container.get(path) is None else container


@pod_rule(remedy=SECURITY)
def require_non_root(pods: Pods) -> Violations:
    """No container runs as root."""
    root = "securityContext.runAsNonRoot"
    user = "securityContext.runAsUser"
    for container in pods.containers:
        name = container.get("name")
        yield from security_setting_source(pods, container, root).must_be(
            root, True, wanted=f"true, for the container {name}"
        )
        if (decided := security_setting_source(pods, container, user)).get(user) == 0:
            yield decided.make_violation(user, f"a non-root user for the container {name}")


@pod_rule(remedy=SECURITY)
def require_seccomp(pods: Pods) -> Violations:
    """Every container has a seccomp profile."""
    profile = "securityContext.seccompProfile.type"
    for container in pods.containers:
        wanted = f"RuntimeDefault, for the container {container.get('name')}"
        yield from security_setting_source(pods, container, profile).must_be(profile, *CONFINED, wanted=wanted)


@pod_rule(remedy=SECURITY)
def forbid_privileges(pods: Pods) -> Violations:
    """No container is privileged, or can gain privileges."""
    for container in containers_to_check(pods):
        yield from container.must_be("securityContext.allowPrivilegeEscalation", False)
        yield from container.must_be("securityContext.privileged", False, None)


@pod_rule(remedy=SECURITY)
def require_dropped_capabilities(pods: Pods) -> Violations:
    """Every container drops all capabilities."""
    dropped = "securityContext.capabilities.drop"
    added = "securityContext.capabilities.add"
    for container in containers_to_check(pods):
        if "ALL" not in as_sequence(container.get(dropped)):
            yield container.make_violation(dropped, "ALL")
        if not set(as_sequence(container.get(added))) <= {"NET_BIND_SERVICE"}:
            yield container.make_violation(added, "none")


@pod_rule(remedy="Use a Service, or a volume of another kind")
def forbid_host_access(pods: Pods) -> Violations:
    """No pod has access to its node's network, processes, ports or files."""
    for key in ("hostNetwork", "hostPID", "hostIPC"):
        yield from pods.must_be(key, False, None)
    for volume in pods.list_items("volumes"):
        kinds = as_mapping(volume.value).keys() - {"name"}
        if not kinds <= set(VOLUMES):
            yield volume.make_violation("", f"one of {', '.join(VOLUMES)}", ", ".join(kinds))
    for container in pods.containers:
        for port in container.list_items("ports"):
            yield from port.must_be("hostPort", None, 0, wanted="none")


@pod_rule(remedy="Leave it out of the security context")
def forbid_kernel_settings(pods: Pods) -> Violations:
    """No pod changes the kernel settings that isolate it from others."""
    for sysctl in pods.list_items("securityContext.sysctls"):
        yield from sysctl.must_be("name", *SYSCTLS, wanted="one that affects nothing outside the pod")
    for holder in (pods, *pods.containers):
        yield from holder.get_part("securityContext").must_have(KERNEL_SETTINGS)


@pod_rule(remedy="Set requests and limits in the container's resources")
def require_resources(pods: Pods) -> Violations:
    """Every container has requests and limits for CPU and memory."""
    if pods.has_default_resources:
        return
    for container in pods.containers:
        for path in ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory"):
            if parse_quantity(container.get(f"resources.{path}")) is None:
                yield container.make_violation(f"resources.{path}", "a quantity")


@pod_rule(remedy="Mount an emptyDir at each path that the container writes to")
def require_read_only_root(pods: Pods) -> Violations:
    """Every container has a read-only root file system."""
    for container in containers_to_check(pods):
        yield from container.must_be("securityContext.readOnlyRootFilesystem", True)


@pod_rule(remedy="Set automountServiceAccountToken to false")
def forbid_service_account_tokens(pods: Pods) -> Violations:
    """No pod has a token for the Kubernetes API unless it needs one."""
    if not pods.is_operated or pods.resource.kind == ALERTMANAGER:
        yield from pods.must_be("automountServiceAccountToken", False)


@pod_rule(remedy="Create a ServiceAccount, and set the pod's serviceAccountName")
def require_service_accounts(pods: Pods) -> Violations:
    """No pod runs under the default service account of its namespace."""
    if pods.resource.kind not in (CLUSTER, POSTGRES) and pods.get("serviceAccountName") in (None, "", "default"):
        yield pods.make_violation("serviceAccountName", "an account of its own")
