"""Finds the network paths and permissions that a step adds."""

from collections.abc import Iterable, Iterator

from eco2._cli.preview import grants
from eco2._cli.preview.differences import Difference, get_value_at_path, list_added_values, list_leaves
from eco2._cli.preview.logins import describe_logins
from eco2._cli.preview.names import Names
from eco2._cli.preview.report import Report
from eco2._engine.events import Step
from eco2._engine.markers import SECRET

_GRANTING_KINDS = Names(
    routes="gateway.networking.k8s.io/* networking.istio.io/* traefik.io/* */Ingress *:Listener* *FunctionUrl*",
    firewalls="*SecurityGroup* *Firewall* *Acl* *NetworkPolicy security.istio.io/*",
    identities="*:iam/* *IamMember* *IamBinding* *IamPolicy* *PodIdentity* */KafkaUser */User",
    permissions="*Access* *Assignment* *Grant* *Permission*",
    storage_policies="*BucketPolicy* *FileSystemPolicy* *RepositoryPolicy*",
    other_policies="*KeyPolicy* *QueuePolicy* *ResourcePolicy* *SecretPolicy* *TopicPolicy*",
)
"""Any change of these kinds can grant access, so a reviewer has to read their values."""
_CLOUD_FIELDS = Names(
    exposure="*public* *internal*",
    networks="*cidr* *ingress* *securityGroup* *authorizedNetworks*",
    permissions="*acl policy* *role* *iam*",
)
"""The fields of other cloud resources that can grant access."""
_PUBLIC_VALUES = Names(acls="public-*", members="*allUsers*", networks="*0.0.0.0/0*")
_POD_FIELDS = Names(
    identity="serviceAccount serviceAccountName automountServiceAccountToken",
    privileges="securityContext",
)
_PRIVILEGES = Names(
    node="*.hostNetwork *.hostPID *.hostIPC *.hostPort *.hostPath.*",
    kernel="*.privileged *.allowPrivilegeEscalation *.capabilities.add*",
)
"""The paths of the values that also need a review in a new pod or container."""
_GRANT_PATHS = ("spec.ingress", "spec.egress", "spec.permissions", "rules", "subjects")
_OWN_ANNOTATIONS = ("eco2.dev/", "pulumi.com/", "prometheus.io/", "kubernetes.io/description")


def find_added_access(report: Report, step: Step, stack: Iterable[Step]) -> list[str]:
    """Returns one line for each path or permission that exists only after the step."""
    old, new = _list_grants(step)
    lines = [*describe_logins(step, stack), *sorted(map(str, _omit_covered(new, old)))]
    if step.kind == grants.NETWORK_POLICY and step.old:
        lines += _find_lost_isolation(step, stack)
    if step.operation in ("create", "replace"):
        lines += report.format_changes(_list_granting_values(step))
    return lines


def find_removed_access(step: Step) -> tuple[list[str], list[str]]:
    """Returns the paths and permissions that end with the step, and the narrower ones that replace them."""
    old, new = _list_grants(step)
    removed = _omit_covered(old, new)
    narrower = (grant for grant in new - old if any(wider.covers(grant) for wider in removed))
    return sorted(map(str, removed)), sorted(map(str, narrower))


def _list_grants(step: Step) -> tuple[set[grants.Grant], set[grants.Grant]]:
    old, new = (grants.list_grants(step.kind, inputs) for inputs in (step.old, step.new))
    for name in _list_comparable_policies(step):
        old |= grants.list_policy_grants(step.old.get(name)) or set()
        new |= grants.list_policy_grants(step.new[name]) or set()
    return old, new


def _omit_covered(own: set[grants.Grant], others: set[grants.Grant]) -> list[grants.Grant]:
    return [grant for grant in own - others if not any(other.covers(grant) for other in others)]


def is_listed_as_grant(change: Difference) -> bool:
    """Returns whether the lines of ``find_added_access`` already describe a change."""
    return change.is_within(*_GRANT_PATHS) or change.field.lower().endswith("policy")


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
        return any(part in _CLOUD_FIELDS for part in change.parts)
    if step.kind == "core/ServiceAccount" or get_value_at_path(step.new, "spec.type") == "LoadBalancer":
        # Controllers read these annotations, and each cloud has its own.
        is_annotation = change.path.startswith("metadata.annotations") and not _is_own_annotation(change)
        return is_annotation or change.path.startswith(("spec.loadBalancerClass", "spec.selector"))
    is_identity = "annotations.iam." in change.path or any(part in _POD_FIELDS for part in change.parts)
    return (_has_pods(step) and is_identity) or any(_is_privilege(step, leaf) for leaf in list_leaves(change))


def _has_pods(step: Step) -> bool:
    return step.kind.startswith(("apps/", "batch/")) or step.kind == "core/Pod"


def _is_privilege(step: Step, value: Difference) -> bool:
    return _has_pods(step) and bool(value.new) and value.path in _PRIVILEGES


def _is_granting_kind(step: Step) -> bool:
    """The module ``grants`` compares two of these kinds exactly."""
    return step.kind in _GRANTING_KINDS and step.kind not in (grants.NETWORK_POLICY, grants.BROKER_PERMISSION)


def _list_granting_values(step: Step) -> list[Difference]:
    """Returns the values of a new resource that can grant access."""
    changes = list_added_values(step)
    if _is_granting_kind(step) or step.kind == "core/ServiceAccount":
        return [change for change in changes if changes_access(step, change)]
    if step.is_kubernetes:
        return [leaf for change in changes for leaf in list_leaves(change) if _is_privilege(step, leaf)]
    return [change for change in changes if _is_public(change.field, change.new)]


def _is_public(name: str, value: object) -> bool:
    """Returns whether a cloud resource's property opens it to everyone."""
    if isinstance(value, dict):
        return any(_is_public(key, item) for key, item in value.items())
    if isinstance(value, list):
        return any(_is_public(name, item) for item in value)
    return "public" in name.lower() if value is True else str(value) in _PUBLIC_VALUES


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
