"""Lists the network paths and permissions that a resource grants, so that two versions can be compared."""

import ipaddress
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import product
from typing import Any

from eco2._cli.preview.differences import format_value, get_value_at_path
from eco2._engine.events import Json

NETWORK_POLICY = "networking.k8s.io/NetworkPolicy"
BROKER_PERMISSION = "rabbitmq.com/Permission"
NAMESPACE_LABEL = "kubernetes.io/metadata.name"
_EVERYTHING = ("anywhere", "any address", "all ports", "all pods in all namespaces", ".*", "")
_STATIC_LOCATION = re.compile(r'location "([^"]+)" \{\s+alias "(?:/srv/files)?([^"]+)"')
_STATEMENT_KEYS = {"Sid", "Effect", "Action", "Resource", "Principal", "Condition"}


@dataclass(frozen=True)
class Grant:
    template: str
    parts: tuple[str, ...]

    def __str__(self) -> str:
        return self.template.format(*self.parts).strip()

    def covers(self, other: "Grant") -> bool:
        return self.template == other.template and all(map(_covers, self.parts, other.parts))


def _covers(wide: str, narrow: str) -> bool:
    if wide == narrow or wide in _EVERYTHING:
        return wide != "all pods in all namespaces" or "pods" in narrow
    with suppress(ValueError, TypeError):
        return ipaddress.ip_network(narrow, strict=False).subnet_of(ipaddress.ip_network(wide, strict=False))  # type: ignore[arg-type]
    if wide == "all pods":
        return narrow.startswith("pods ") and " in " not in narrow
    return wide.endswith("*") and not wide.startswith("(") and narrow.startswith(wide[:-1])


def list_grants(kind: str, inputs: Json) -> set[Grant]:
    return set(_GRANTS[kind](inputs)) if kind in _GRANTS else set()


def list_policy_grants(document: object) -> set[Grant] | None:
    """Returns what an IAM policy allows, or None if the text is not a policy that only allows."""
    try:
        statements = list_at(json.loads(document) if isinstance(document, str) else document, "Statement")
    except ValueError:
        return None
    is_simple = (
        isinstance(item, dict) and item.keys() <= _STATEMENT_KEYS and item.get("Effect") == "Allow"
        for item in statements
    )
    if not statements or not all(is_simple):
        return None
    return {
        Grant(
            "allows {} on {}{}{}",
            (
                to_text(action),
                to_text(resource),
                f" to {format_value(item.get('Principal'))}" * ("Principal" in item),
                f" if {format_value(item.get('Condition'))}" * ("Condition" in item),
            ),
        )
        for item in statements
        for action, resource in product(list_at(item, "Action"), list_at(item, "Resource") or ["this resource"])
    }


def get_policy_directions(policy: Json) -> set[str]:
    implied = ["ingress", *(["egress"] if get_value_at_path(policy, "spec.egress") else [])] if policy else []
    return {to_text(name).lower() for name in list_at(policy, "spec.policyTypes") or implied}


def _list_network_paths(policy: Json) -> Iterator[Grant]:
    pods = format_pods(get_value_at_path(policy, "spec.podSelector"))
    for direction, side in (("ingress", "from"), ("egress", "to")):
        for rule in list_at(policy, f"spec.{direction}"):
            peers = [_format_peer(peer) for peer in list_at(rule, side)] or ["anywhere"]
            ports = [_format_port(port) for port in list_at(rule, "ports")] or ["all ports"]
            for peer, port in product(peers, ports):
                source, target = (peer, pods) if direction == "ingress" else (pods, peer)
                yield Grant(f"allows {direction} from {{}} to {{}} on {{}}", (source, target, port))


def _format_peer(peer: Any) -> str:
    if cidr := get_value_at_path(peer, "ipBlock.cidr"):
        excluded = ", ".join(map(to_text, list_at(peer, "ipBlock.except")))
        return to_text(cidr) + (f" (except {excluded})" if excluded else "")
    pods = format_pods(get_value_at_path(peer, "podSelector"))
    namespaces = get_value_at_path(peer, "namespaceSelector")
    if namespaces is None:
        return pods
    return f"{pods} in {_format_selector(namespaces).removeprefix(f'{NAMESPACE_LABEL}=') or 'all namespaces'}"


def format_pods(selector: Any) -> str:
    return f"pods {labels}" if (labels := _format_selector(selector)) else "all pods"


def _format_selector(selector: Any) -> str:
    labels = get_value_at_path(selector, "matchLabels") or {}
    terms = (
        [f"{key}={to_text(value)}" for key, value in labels.items()]
        if isinstance(labels, Mapping)
        else [to_text(labels)]
    )
    return ",".join([*terms, *map(to_text, list_at(selector, "matchExpressions"))]).replace("app.kubernetes.io/", "")


def _format_port(port: Any) -> str:
    numbers = "-".join(to_text(number) for key in ("port", "endPort") if (number := get_value_at_path(port, key)))
    return f"{to_text(get_value_at_path(port, 'protocol') or 'TCP')} {numbers or '(all ports)'}"


def _list_exposed_ports(service: Json) -> Iterator[Grant]:
    if (kind := get_value_at_path(service, "spec.type")) in ("LoadBalancer", "NodePort") or list_at(
        service, "spec.externalIPs"
    ):
        sources = list_at(service, "spec.loadBalancerSourceRanges") or ["any address"]
        for port, source in product(list_at(service, "spec.ports"), sources):
            parts = _format_port(port), to_text(kind or "ClusterIP"), to_text(source)
            yield Grant("exposes {} outside the cluster ({}) to {}", parts)


def _list_role_permissions(role: Json) -> Iterator[Grant]:
    for rule in list_at(role, "rules"):
        names = [f" {format_value(name)}" for name in list_at(rule, "resourceNames")] or [""]
        targets = [*list_at(rule, "resources"), *list_at(rule, "nonResourceURLs")]
        groups = [f".{to_text(group)}" if group else "" for group in list_at(rule, "apiGroups") or [""]]
        for verb, target, group, name in product(list_at(rule, "verbs"), targets, groups, names):
            yield Grant(
                "allows {} on {}{}{}" if group else "allows {0} on {1}{3}",
                (to_text(verb), to_text(target), group, name),
            )


def _list_bound_subjects(binding: Json) -> Iterator[Grant]:
    role = " ".join(to_text(get_value_at_path(binding, f"roleRef.{key}")) for key in ("kind", "name"))
    return (Grant("grants {} to {}", (role, format_value(subject))) for subject in list_at(binding, "subjects"))


def _list_broker_permissions(permission: Json) -> Iterator[Grant]:
    """Splits a pattern such as ``^(a|b)$`` into its alternatives."""
    user = get_value_at_path(permission, "spec.user") or get_value_at_path(permission, "spec.userReference.name")
    subject = to_text(user), to_text(get_value_at_path(permission, "spec.vhost"))
    for verb in ("configure", "write", "read"):
        pattern = get_value_at_path(permission, f"spec.permissions.{verb}") or "^$"
        text = pattern if isinstance(pattern, str) else format_value(pattern)
        group = re.fullmatch(r"\^\(((?:[^()]|\([^()]*\))*)\)\$", text)
        for name in re.findall(r"(?:[^|()]|\([^()]*\))+", group[1]) if group else [text] * (text != "^$"):
            yield Grant(
                f"allows {{}} in the vhost {{}} to {verb} {{}}", (*subject, name if name == ".*" else f"({name})")
            )


def _list_served_folders(deployment: Json) -> Iterator[Grant]:
    for container in list_at(deployment, "spec.template.spec.containers"):
        for variable in list_at(container, "env"):
            for prefix, folder in _STATIC_LOCATION.findall(str(get_value_at_path(variable, "value"))):
                yield Grant("serves the folder {} at {}, without the app's authentication", (folder, prefix))


def list_at(value: Any, path: str) -> list[Any]:
    """Returns a list. A secret or unknown list counts as one item."""
    found = get_value_at_path(value, path) or []
    return found if isinstance(found, list) else [found]


def to_text(value: Any) -> str:
    return format_value(value).strip('"')


_GRANTS: Mapping[str, Callable[[Json], Iterator[Grant]]] = {
    NETWORK_POLICY: _list_network_paths,
    "apps/Deployment": _list_served_folders,
    "core/Service": _list_exposed_ports,
    BROKER_PERMISSION: _list_broker_permissions,
    "rbac.authorization.k8s.io/Role": _list_role_permissions,
    "rbac.authorization.k8s.io/ClusterRole": _list_role_permissions,
    "rbac.authorization.k8s.io/RoleBinding": _list_bound_subjects,
    "rbac.authorization.k8s.io/ClusterRoleBinding": _list_bound_subjects,
}
