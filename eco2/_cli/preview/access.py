"""Finds the network paths and permissions that a step adds."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import product
from typing import Any

from eco2._cli.preview.differences import format_value, get_value_at_path
from eco2._engine.events import Json, Step

_NETWORK_POLICY = "networking.k8s.io/NetworkPolicy"
_NAMESPACE_LABEL = "kubernetes.io/metadata.name"
_GRANTING_KINDS = (
    "aws:ec2/securityGroup",
    "aws:eks/access",
    "aws:eks/podIdentityAssociation",
    "aws:iam/",
    "aws:s3/bucketPolicy",
    "aws:s3/bucketPublicAccessBlock",
    "aws:vpc/securityGroup",
    "gateway.networking.k8s.io/",
    "kafka.strimzi.io/KafkaUser",
    "networking.k8s.io/Ingress",
    "rabbitmq.com/Permission",
    "rabbitmq.com/TopicPermission",
    "rabbitmq.com/User",
)


def may_grant(step: Step) -> bool:
    """Returns whether any change of this resource can grant access, so that a reviewer has to read its values."""
    return step.kind.startswith(_GRANTING_KINDS) and bool(step.new)


def find_added_access(step: Step, stack: Iterable[Step]) -> list[str]:
    """Returns one line for each path or permission that exists only after the step."""
    if not (grants := _GRANTS.get(step.kind)):
        return []
    lines = sorted(set(grants(step.new)) - set(grants(step.old)))
    return [*lines, *_find_lost_isolation(step, stack)] if step.kind == _NETWORK_POLICY else lines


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
        if other.kind == _NETWORK_POLICY and get_value_at_path(other.new, "spec.podSelector") in (None, {}, selector)
        for direction in _get_policy_directions(other.new)
    }
    if neighbours:
        for direction in sorted(_get_policy_directions(step.old) - isolated):
            yield f"allows all {direction} of {_format_pods(selector)}, unless another policy selects them"


def _get_policy_directions(policy: Json) -> set[str]:
    implied = ["ingress", *(["egress"] if get_value_at_path(policy, "spec.egress") else [])] if policy else []
    return {_to_text(name).lower() for name in _list_at(policy, "spec.policyTypes") or implied}


def _list_network_paths(policy: Json) -> Iterator[str]:
    pods = _format_pods(get_value_at_path(policy, "spec.podSelector"))
    for direction, side in (("ingress", "from"), ("egress", "to")):
        for rule in _list_at(policy, f"spec.{direction}"):
            peers = [_format_peer(peer) for peer in _list_at(rule, side)] or ["anywhere"]
            ports = [_format_port(port) for port in _list_at(rule, "ports")] or ["all ports"]
            for peer, port in product(peers, ports):
                source, target = (peer, pods) if direction == "ingress" else (pods, peer)
                yield f"allows {direction} from {source} to {target} on {port}"


def _format_peer(peer: Any) -> str:
    if cidr := get_value_at_path(peer, "ipBlock.cidr"):
        excluded = ", ".join(map(_to_text, _list_at(peer, "ipBlock.except")))
        return _to_text(cidr) + (f" (except {excluded})" if excluded else "")
    pods, namespaces = (
        _format_pods(get_value_at_path(peer, "podSelector")),
        get_value_at_path(peer, "namespaceSelector"),
    )
    if namespaces is None:
        return pods
    return f"{pods} in {_format_selector(namespaces).removeprefix(f'{_NAMESPACE_LABEL}=') or 'all namespaces'}"


def _format_pods(selector: Any) -> str:
    return f"pods {labels}" if (labels := _format_selector(selector)) else "all pods"


def _format_selector(selector: Any) -> str:
    labels = get_value_at_path(selector, "matchLabels") or {}
    terms = (
        [f"{key}={_to_text(value)}" for key, value in labels.items()]
        if isinstance(labels, Mapping)
        else [_to_text(labels)]
    )
    return ",".join([*terms, *map(_to_text, _list_at(selector, "matchExpressions"))]).replace("app.kubernetes.io/", "")


def _format_port(port: Any) -> str:
    numbers = "-".join(_to_text(number) for key in ("port", "endPort") if (number := get_value_at_path(port, key)))
    return f"{_to_text(get_value_at_path(port, 'protocol') or 'TCP')} {numbers or '(all ports)'}"


def _list_exposed_ports(service: Json) -> Iterator[str]:
    if (kind := get_value_at_path(service, "spec.type")) in ("LoadBalancer", "NodePort") or _list_at(
        service, "spec.externalIPs"
    ):
        sources = _list_at(service, "spec.loadBalancerSourceRanges") or ["any address"]
        for port, source in product(_list_at(service, "spec.ports"), sources):
            yield f"exposes {_format_port(port)} outside the cluster ({kind or 'ClusterIP'}) to {_to_text(source)}"


def _list_role_permissions(role: Json) -> Iterator[str]:
    for rule in _list_at(role, "rules"):
        names = "".join(f" {format_value(name)}" for name in _list_at(rule, "resourceNames"))
        targets = [*_list_at(rule, "resources"), *_list_at(rule, "nonResourceURLs")]
        for verb, target, group in product(_list_at(rule, "verbs"), targets, _list_at(rule, "apiGroups") or [""]):
            yield f"allows {_to_text(verb)} on {_to_text(target)}{f'.{_to_text(group)}' if group else ''}{names}"


def _list_bound_subjects(binding: Json) -> Iterator[str]:
    role = " ".join(_to_text(get_value_at_path(binding, f"roleRef.{key}")) for key in ("kind", "name"))
    return (f"grants {role} to {format_value(subject)}" for subject in _list_at(binding, "subjects"))


def _list_at(value: Any, path: str) -> list[Any]:
    """Returns a list. A secret or unknown list counts as one item."""
    found = get_value_at_path(value, path) or []
    return found if isinstance(found, list) else [found]


def _to_text(value: Any) -> str:
    return format_value(value).strip('"')


_GRANTS: Mapping[str, Callable[[Json], Iterator[str]]] = {
    _NETWORK_POLICY: _list_network_paths,
    "core/Service": _list_exposed_ports,
    "rbac.authorization.k8s.io/Role": _list_role_permissions,
    "rbac.authorization.k8s.io/ClusterRole": _list_role_permissions,
    "rbac.authorization.k8s.io/RoleBinding": _list_bound_subjects,
    "rbac.authorization.k8s.io/ClusterRoleBinding": _list_bound_subjects,
}
