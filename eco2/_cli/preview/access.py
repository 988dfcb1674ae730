"""Finds the network paths and permissions that a step adds."""

import re
from collections.abc import Iterable, Iterator

from eco2._cli.preview import grants
from eco2._cli.preview.differences import Difference, diff_values, get_value_at_path
from eco2._cli.preview.report import Report
from eco2._cli.render.plan import SECRET
from eco2._engine.events import Step

_GRANTING_GROUPS = ("gateway.networking.k8s.io/", "networking.istio.io/", "security.istio.io/", "traefik.io/")
_GRANTING_KINDS = re.compile(
    r"(?i):iam/|iam(member|binding|policy)|assignment|securityGroup|firewall|acl|permission|grant|access|podIdentity"
    r"|(bucket|key|queue|topic|repository|secret|resource|fileSystem)Policy|:listener|functionUrl"
    r"|/(Ingress|KafkaUser|User)$|[^/]NetworkPolicy$"
)
"""Any change of these kinds can grant access, so a reviewer has to read their values."""
_CLOUD_FIELDS = re.compile(r"(?i)public|internal|acl\b|\bpolicy|role|cidr|ingress|securityGroup|authorizedNetworks|iam")
_PUBLIC = re.compile(r"(?i)public\w*: true|: \"public-|allUsers|0\.0\.0\.0/0")
_POD_FIELDS = re.compile(
    r"\.(serviceAccount(Name)?|automountServiceAccountToken|host(Network|PID|IPC|Port|Path)|securityContext)\b"
    r"|annotations\.iam\."
)
_GRANT_FIELDS = re.compile(r"spec\.(ingress|egress|permissions)|rules|subjects|\w*[pP]olicy\b")
_OWN_ANNOTATIONS = ("eco2.dev/", "pulumi.com/", "prometheus.io/", "kubernetes.io/description")


def find_added_access(report: Report, step: Step, stack: Iterable[Step]) -> list[str]:
    """Returns one line for each path or permission that exists only after the step."""
    old, new = (grants.list_grants(step.kind, inputs) for inputs in (step.old, step.new))
    for name in _list_comparable_policies(step):
        old |= grants.list_policy_grants(step.old.get(name)) or set()
        new |= grants.list_policy_grants(step.new[name]) or set()
    lines = sorted(str(grant) for grant in new - old if not any(earlier.covers(grant) for earlier in old))
    if step.kind == grants.NETWORK_POLICY:
        lines += _find_lost_isolation(step, stack)
    if step.operation in ("create", "replace"):
        lines += report.format_changes(_list_granting_values(step))
    return lines


def is_listed_as_grant(change: Difference) -> bool:
    """Returns whether the lines of ``find_added_access`` already describe a change."""
    return bool(_GRANT_FIELDS.match(change.path))


def changes_access(step: Step, change: Difference) -> bool:
    """Returns whether a changed value can grant access that ``find_added_access`` does not list."""
    if change.is_label or change.field in _list_comparable_policies(step):
        return False
    if _is_granting_kind(step):
        return not _is_own_annotation(change)
    if is_listed_as_grant(change) and SECRET in str(change.new):
        # Two hidden lists of permissions look alike.
        return True
    if not step.is_kubernetes:
        return bool(_CLOUD_FIELDS.search(change.path))
    if step.kind == "core/ServiceAccount" or get_value_at_path(step.new, "spec.type") == "LoadBalancer":
        # Controllers read these annotations, and each cloud has its own.
        is_annotation = change.path.startswith("metadata.annotations") and not _is_own_annotation(change)
        return is_annotation or change.path.startswith(("spec.loadBalancerClass", "spec.selector"))
    is_host_volume = isinstance(change.new, dict) and bool(change.new.keys() & {"hostPath", "hostPort"})
    return step.kind.startswith(("apps/", "batch/")) and (is_host_volume or bool(_POD_FIELDS.search(change.path)))


def _is_granting_kind(step: Step) -> bool:
    is_listed = step.kind.startswith(_GRANTING_GROUPS) or bool(_GRANTING_KINDS.search(step.kind))
    return is_listed and step.kind != "rabbitmq.com/Permission"


def _list_granting_values(step: Step) -> list[Difference]:
    """Returns the values of a new resource that can grant access."""
    values = {key: value for key, value in step.new.items() if key not in ("apiVersion", "kind", "metadata")}
    values["metadata"] = {"annotations": get_value_at_path(step.new, "metadata.annotations") or {}}
    empty: dict[str, object] = {"metadata": {"annotations": {}}, **({"spec": {}} if "spec" in values else {})}
    changes = list(diff_values(empty, values))
    if _is_granting_kind(step) or step.kind == "core/ServiceAccount":
        return [change for change in changes if changes_access(step, change)]
    return [
        change
        for change in changes
        if not step.is_kubernetes and _PUBLIC.search(change.format_lines()[0].replace("added ", ""))
    ]


def _is_own_annotation(change: Difference) -> bool:
    if change.path == "metadata.annotations":
        return all(str(name).startswith(_OWN_ANNOTATIONS) for name in change.old or change.new)
    return change.path.removeprefix("metadata.annotations.").startswith(_OWN_ANNOTATIONS)


def _list_comparable_policies(step: Step) -> list[str]:
    """Returns the properties that have an IAM policy whose permissions can be listed before and after the step."""
    names = (name for name in step.new if name.lower().endswith("policy") and grants.list_policy_grants(step.new[name]))
    return [name for name in names if name not in step.old or grants.list_policy_grants(step.old[name])]


def _find_lost_isolation(step: Step, stack: Iterable[Step]) -> Iterator[str]:
    """Kubernetes allows all traffic of the pods that no policy selects."""
    selector = get_value_at_path(step.old, "spec.podSelector")
    neighbours = [
        other
        for other in stack
        if other.new and get_value_at_path(other.new, "metadata.namespace") == step.metadata.get("namespace")
    ]
    isolated = {
        direction
        for other in neighbours
        if other.kind == grants.NETWORK_POLICY
        and get_value_at_path(other.new, "spec.podSelector") in (None, {}, selector)
        for direction in grants.get_policy_directions(other.new)
    }
    if neighbours:
        for direction in sorted(grants.get_policy_directions(step.old) - isolated):
            yield f"allows all {direction} of {grants.format_pods(selector)}, unless another policy selects them"
