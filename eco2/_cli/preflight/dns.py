"""Checks that the stack's NetworkPolicies let pods reach the DNS servers that they actually use.

The kubelet writes a pod's /etc/resolv.conf, so its configuration is the source. A running kube-dns proves nothing:
with Cloud DNS, GKE keeps it running unused.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network

from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.preflight import network
from eco2._cli.preflight.platforms import SYSTEM, is_auto_mode, is_gke
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, is_true, labels_of, name_of, namespace_of
from infra.library.kubernetes.flows import DNS_PORT
from infra.library.settings.addresses import labelled_pods

_SUBJECT = "dns"
_CACHE = re.compile("node-?local-?dns")
_POOL_LABEL = re.compile("(nodepool|nodegroup|agentpool)$")
_MAX_POOLS = 8
_IDENTIFYING_LABELS = ("k8s-app", "app.kubernetes.io/name")
_GKE_NAMESERVERS = ("169.254.169.254", "169.254.20.10")
"""The nameserver with Cloud DNS, and with Cloud DNS behind NodeLocal DNSCache."""
_AFTER_API_SERVICE = 9
"""On EKS, the API server's Service has the first address of the Service range, and DNS has the tenth."""


@dataclass
class _DnsRequirements:
    """The DNS traffic that the NetworkPolicies must allow."""

    pods: list[tuple[str, Mapping[str, str], Mapping[str, str]]] = field(default_factory=list)
    """The namespace, the selector and all labels of each kind of DNS pod."""
    addresses: list[str] = field(default_factory=list)
    ports: set[int] = field(default_factory=set)


def check_dns(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    reported, why_unknown = _read_kubelet_nameservers(cluster)
    nameservers = list(dict.fromkeys([*reported, *(_likely_nameservers(cluster) if why_unknown else ())]))
    services = _services_in_use(cluster, nameservers)
    # If the nameserver on GKE is unknown, kube-dns may be unused.
    vital = _services_in_use(cluster, reported) if is_gke(cluster) else services
    servers = " and ".join(nameservers)
    if remedy := _suggested_settings(stack, _dns_requirements(cluster, nameservers, services)):
        yield failed_finding(
            _SUBJECT, f"The NetworkPolicies would block DNS queries to {servers or 'the cache'}.", remedy
        )
    elif outage := next(filter(None, (_check_dns_outage(stack, cluster, service) for service in vital)), None):
        yield outage
    elif why_unknown:
        allowed = f"The NetworkPolicies allow {servers}, which is a guess." if nameservers else "No server was found."
        text = (
            f"The nameserver of pods is unknown: {why_unknown}. {allowed} Read /etc/resolv.conf in any pod, and add "
            "its nameserver to eco2:dnsCidrs unless it is the address of a Service."
        )
        yield warning_finding(_SUBJECT, text)
    elif _is_cache_hidden_by_cilium(cluster):
        text = (
            f"Cilium may treat the DNS cache at {servers} as the node, which no address range matches. If lookups "
            "time out, allow port 53 to the entity host in a CiliumClusterwideNetworkPolicy."
        )
        yield warning_finding(_SUBJECT, text)
    else:
        yield ok_finding(_SUBJECT, f"Pods use the nameserver {servers}, and the NetworkPolicies allow it.")


def _read_kubelet_nameservers(cluster: ClusterClient) -> tuple[list[str], str]:
    """Returns the nameservers, and why the list may be incomplete. Pools can differ, so it asks one node of each."""
    pools = {
        tuple(value for key, value in sorted(labels_of(node).items()) if _POOL_LABEL.search(key)): name_of(node)
        for node in cluster.items("nodes")
        if is_true(node, "Ready")
    }
    found: list[str] = []
    for node in list(pools.values())[:_MAX_POOLS]:
        try:
            config = cluster.get_raw(f"/api/v1/nodes/{node}/proxy/configz").get("kubeletconfig") or {}
        except ClusterError as error:
            return found, f"the kubelet of {node} cannot be read ({str(error).rstrip('.')})"
        if not (addresses := list(filter(network.is_address, config.get("clusterDNS") or ()))):
            return found, f"the kubelet of {node} reports no clusterDNS"
        found += addresses
    if len(pools) > _MAX_POOLS:
        return found, f"only {_MAX_POOLS} of {len(pools)} node pools were read"
    return found, "" if pools else "the cluster has no ready node"


def _likely_nameservers(cluster: ClusterClient) -> list[str]:
    if is_auto_mode(cluster) and (api := cluster.get("services", "kubernetes", "default")):
        return [str(ip_address(api["spec"]["clusterIP"]) + _AFTER_API_SERVICE)]
    service = _default_dns_service(cluster)
    return [*(_cluster_ips(service) if service else ()), *(_GKE_NAMESERVERS if is_gke(cluster) else ())]


def _cluster_ips(service: Object) -> list[str]:
    spec = service["spec"]
    return list(filter(network.is_address, spec.get("clusterIPs") or [spec.get("clusterIP", "")]))


def _find_dns_services(cluster: ClusterClient) -> list[Object]:
    return [
        service
        for service in cluster.items("services")
        if service["spec"].get("selector")
        and any(port["port"] == DNS_PORT for port in service["spec"].get("ports") or ())
    ]


def _default_dns_service(cluster: ClusterClient) -> Object | None:
    """Other Services may have port 53 too, such as a resolver for a home network."""
    candidates = [
        service for service in _find_dns_services(cluster) if namespace_of(service) in (SYSTEM, "openshift-dns")
    ]
    return min(
        candidates, key=lambda service: (name_of(service) != "kube-dns", "upstream" in name_of(service)), default=None
    )


def _services_in_use(cluster: ClusterClient, nameservers: list[str]) -> list[Object]:
    """Returns the Services that answer pods, directly or through a cache. On GKE, a cache may use Cloud DNS."""
    direct = [
        service for service in _find_dns_services(cluster) if not set(nameservers).isdisjoint(_cluster_ips(service))
    ]
    upstream = _default_dns_service(cluster) if _node_local_caches(cluster) and not is_gke(cluster) else None
    return direct or ([upstream] if upstream else [])


def _node_local_caches(cluster: ClusterClient) -> list[Object]:
    return [workload for workload in cluster.items("daemonsets") if _CACHE.search(name_of(workload))]


def _is_on_host(cache: Object) -> bool:
    return bool(cache["spec"]["template"]["spec"].get("hostNetwork"))


def _dns_requirements(cluster: ClusterClient, nameservers: list[str], services: list[Object]) -> _DnsRequirements:
    needs = _DnsRequirements()
    behind_services = {address for service in services for address in _cluster_ips(service)}
    for service in services:
        selector = service["spec"]["selector"]
        pods = network.find_service_pods(service, cluster)
        needs.pods.append((namespace_of(service), selector, labels_of(pods[0]) if pods else selector))
        needs.ports |= network.target_ports(service, DNS_PORT, pods)
        # A pod selector does not match pods on the host's network.
        needs.addresses += [pod["status"].get("podIP", "") for pod in pods if pod["spec"].get("hostNetwork")]
    for cache in _node_local_caches(cluster):
        template = cache["spec"]["template"]
        needs.ports.add(DNS_PORT)
        if _is_on_host(cache):
            needs.addresses += _local_addresses(template["spec"])
        else:
            selector = cache["spec"]["selector"].get("matchLabels") or labels_of(template)
            needs.pods.append((namespace_of(cache), selector, labels_of(template)))
    # A server on the node answers at the Service's address, so these queries never reach the Service's pods.
    is_intercepted = is_auto_mode(cluster) or any(map(_is_on_host, _node_local_caches(cluster)))
    if direct := [address for address in nameservers if is_intercepted or address not in behind_services]:
        needs.addresses += direct
        needs.ports.add(DNS_PORT)
    return needs


def _local_addresses(pod: Object) -> list[str]:
    """Returns the addresses on which NodeLocal DNSCache listens, from its flag -localip."""
    words = [
        word for container in pod["containers"] for word in (*container.get("command", ()), *container.get("args", ()))
    ]
    match = re.search(r"-localip[= ](\S+)", " ".join(words))
    return match[1].split(",") if match else []


def _suggested_settings(stack: Stack, needs: _DnsRequirements) -> dict[str, str]:
    allowed = labelled_pods("dnsPods", stack.get("dnsPods"))
    needed = []
    is_closed = False
    for namespace, selector, labels in needs.pods:
        is_closed |= not any(space == namespace and labels.get(key) == value for space, key, value in allowed)
        label = next((key for key in _IDENTIFYING_LABELS if key in selector), min(selector))
        needed.append(f"{namespace}/{label}={selector[label]}")
    remedy = network.extend_list_setting(stack, "dnsPods", needed) if is_closed else {}
    if closed := network.addresses_outside_cidrs(stack, "dnsCidrs", filter(network.is_address, needs.addresses)):
        remedy |= network.extend_list_setting(stack, "dnsCidrs", map(ip_network, closed))
    return remedy | network.extend_port_setting(stack, "dnsPorts", needs.ports)


def _check_dns_outage(stack: Stack, cluster: ClusterClient, service: Object) -> Finding | None:
    """Reports a Service without a ready pod, unless its pods are not needed or only wait for a node."""
    pods = network.find_service_pods(service, cluster)
    namespace = namespace_of(service)
    if any(is_true(pod, "Ready") for pod in pods) or is_auto_mode(cluster) or not cluster.items("nodes"):
        return None
    service_name = f"{namespace}/{name_of(service)}"
    command = f"kubectl -n {namespace} get pods"
    if not pods and stack.has_setting("dnsCidrs") and (is_gke(cluster) or not _node_local_caches(cluster)):
        text = f"{service_name} has no pods. DNS works only if a server in eco2:dnsCidrs answers in their place."
        return warning_finding(_SUBJECT, text)
    return failed_finding(_SUBJECT, f"No pod of {service_name} is ready.", command=command)


def _is_cache_hidden_by_cilium(cluster: ClusterClient) -> bool:
    has_host_cache = any(map(_is_on_host, _node_local_caches(cluster)))
    return has_host_cache and cluster.get("configmaps", "cilium-config", SYSTEM) is not None
