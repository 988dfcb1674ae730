"""Finds what keeps a Prometheus from loading a stack's rules, or from scraping the targets of its monitors."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from eco2._engine.kubectl import ClusterClient, Forbidden, Object, labels_of, name_of, namespace_of
from eco2._engine.labels import Labels

KINDS = {"ServiceMonitor": "serviceMonitor", "PodMonitor": "podMonitor", "PrometheusRule": "rule"}
"""The prefix of the two selectors in a Prometheus' spec, by the kind that they select."""
ANY_NAMESPACE = ""
_OTHER_PORTS = {53, 443, 6443}
"""An egress rule with only these ports is for DNS or the API server."""


@dataclass(frozen=True)
class Monitored:
    """A ServiceMonitor, a PodMonitor or a PrometheusRule."""

    kind: str
    namespace: str
    labels: Labels
    targets: Collection[str]
    """The namespaces in which a monitor finds pods."""


@dataclass(frozen=True)
class ScrapeCheck:
    cluster: ClusterClient
    objects: Sequence[Monitored]
    namespaces: Mapping[str, Labels]
    """The labels of each namespace that the objects name."""
    operator: Object | None

    def list_problems(self, server: Object) -> list[str]:
        """Returns sentences that say what to change. Raises ``ClusterError``."""
        problems = [*_check_server(server), *self._check_selectors(server), *self._check_operator()]
        try:
            problems += self._check_permissions(server)
            problems += self._check_egress(server)
        except Forbidden as error:
            problems.append(f"You lack the permission to check its access to the stack's pods. {error}")
        return problems

    @property
    def _targets(self) -> list[str]:
        return sorted({target for obj in self.objects for target in obj.targets})

    def _check_selectors(self, server: Object) -> Iterator[str]:
        """A missing selector matches no object. A missing namespace selector matches only the server's namespace."""
        spec = server["spec"]
        unselected = defaultdict(list)
        excluded = defaultdict(list)
        for obj in self.objects:
            field, namespace_field = f"{KINDS[obj.kind]}Selector", f"{KINDS[obj.kind]}NamespaceSelector"
            if spec.get(field) is None or not obj.labels.match(spec[field]):
                unselected[field].append(obj)
            if (selector := spec.get(namespace_field)) is None:
                is_included = obj.namespace == namespace_of(server)
            else:
                is_included = self.namespaces[obj.namespace].match(selector)
            if not is_included:
                excluded[namespace_field].append(obj.namespace)
        for field, (first, *others) in unselected.items():
            common = set(first.labels.known.items()).intersection(*(obj.labels.known.items() for obj in others))
            labels = ", ".join(f"{key}={value}" for key, value in sorted(common)) or "none"
            yield f"Change its {field} to select the stack's {first.kind}s, whose common labels are: {labels}."
        for field, names in excluded.items():
            yield f"Change its {field} to select {_describe(names)}."
        if spec.get("ignoreNamespaceSelectors") and any(set(obj.targets) - {obj.namespace} for obj in self.objects):
            yield "Turn off its ignoreNamespaceSelectors, because a monitor scrapes another namespace than its own."

    def _check_operator(self) -> Iterator[str]:
        """The operator's flags can hide namespaces from every Prometheus."""
        pod = self.operator["spec"].get("template", {}).get("spec", {}) if self.operator else {}
        arguments = (argument for container in pod.get("containers", ()) for argument in container.get("args", ()))
        needed = {obj.namespace for obj in self.objects}
        for flag, _, value in (argument.partition("=") for argument in arguments):
            names = set(value.split(","))
            if flag == "--namespaces" and value and needed - names:
                yield f"Change its operator's flag --namespaces to include {_describe(needed - names)}."
            elif flag == "--deny-namespaces" and value and needed & names:
                yield f"Remove {_describe(needed & names)} from its operator's flag --deny-namespaces."

    def _check_permissions(self, server: Object) -> Iterator[str]:
        spec = server["spec"]
        account = spec.get("serviceAccountName") or "default"
        user = f"system:serviceaccount:{namespace_of(server)}:{account}"
        uses_slices = spec.get("serviceDiscoveryRole") == "EndpointSlice"
        resources = ("pods", "services", "endpointslices.discovery.k8s.io" if uses_slices else "endpoints")

        def may_discover(namespace: str) -> bool:
            return all(self.cluster.has_permission("list", resource, namespace, user) for resource in resources)

        if not may_discover(ANY_NAMESPACE) and (denied := [name for name in self._targets if not may_discover(name)]):
            yield f"Let its service account {account} list and watch {', '.join(resources)} in {_describe(denied)}."

    def _check_egress(self, server: Object) -> Iterator[str]:
        """Finds namespaces that no rule allows. It does not compare each target's pod labels and port."""
        home = namespace_of(server)
        own = {"app.kubernetes.io/name": "prometheus", **server["spec"].get("podMetadata", {}).get("labels", {})}
        pods = [pod for pod in self.cluster.items("pods", home) if labels_of(pod).get("prometheus") == name_of(server)]
        labels = Labels(labels_of(pods[0]) if pods else own)
        policies = [
            policy["spec"]
            for policy in self.cluster.items("networkpolicies", home)
            if "Egress" in policy["spec"].get("policyTypes", ()) and labels.match(policy["spec"].get("podSelector", {}))
        ]
        rules = (rule for policy in policies for rule in policy.get("egress") or () if _may_allow_scrapes(rule))
        peers = [peer for rule in rules for peer in rule.get("to") or [{"namespaceSelector": {}}]]

        def is_allowed(namespace: str, peer: Object) -> bool:
            if "namespaceSelector" in peer:
                return self.namespaces[namespace].match(peer["namespaceSelector"])
            return "ipBlock" in peer or namespace == home

        blocked = [name for name in self._targets if not any(is_allowed(name, peer) for peer in peers)]
        if policies and blocked:
            yield f"Add a NetworkPolicy in {home} that lets it connect to {_describe(blocked)}."


def _check_server(server: Object) -> Iterator[str]:
    spec = server["spec"]
    conditions = {entry["type"]: entry["status"] for entry in (server.get("status") or {}).get("conditions", ())}
    if spec.get("replicas") == 0 or conditions.get("Available") == "False":
        yield "Start it: it has no ready pod."
    if spec.get("paused") or conditions.get("Reconciled") == "False":
        yield "Its operator does not apply changes to it: check its field paused and its condition Reconciled."
    if spec.get("enforcedNamespaceLabel") and not spec.get("excludedFromEnforcement"):
        yield "Its enforcedNamespaceLabel rewrites alerts: list the stack's rules in excludedFromEnforcement."


def _may_allow_scrapes(rule: Object) -> bool:
    ports = rule.get("ports") or [{}]
    return any(port.get("port") not in _OTHER_PORTS or "endPort" in port for port in ports)


def _describe(namespaces: Iterable[str]) -> str:
    names = sorted(set(namespaces))
    if ANY_NAMESPACE in names:
        return "all namespaces"
    return f"the namespace{'s' * (len(names) > 1)} {', '.join(names)}"
