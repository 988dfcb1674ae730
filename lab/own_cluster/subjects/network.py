"""What the stack's NetworkPolicies have to allow in this cluster. A remedy never takes away what is chosen."""

import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

from infra.config.network import SERVICE_HOST, cidrs, labelled_pods, port_numbers
from lab.own_cluster.findings import Finding, failed, ok, warning
from lab.own_cluster.kubectl import Cluster, Object, is_true, labels_of, name_of, namespace_of
from lab.own_cluster.manifests import POSTGRES, installs
from lab.own_cluster.stack import Stack

_DNS_PORT = 53
_SYSTEM = "kube-system"
_CACHE = re.compile("node-?local-?dns")
_TELLING_LABELS = ("k8s-app", "app.kubernetes.io/name")
_CALLED = {"modelBaseUrl": "modelPodPort", "otlpEndpoint": "otlpPodPort", "authJwksUri": "authJwksPodPort"}


def _with(stack: Stack, key: str, needed: Iterable[object]) -> dict[str, str]:
    chosen = stack.get(key).split(",") if stack.is_chosen(key) else []
    return {key: ",".join(dict.fromkeys(filter(None, [*map(str.strip, chosen), *map(str, needed)])))}


def _ports(stack: Stack, key: str, needed: Iterable[int]) -> dict[str, str]:
    ports = sorted(set(needed))
    return {} if set(ports) <= set(port_numbers(key, stack.get(key))) else _with(stack, key, ports)


def _outside(stack: Stack, key: str, addresses: Iterable[str]) -> list[str]:
    """The addresses that are in none of a setting's ranges."""
    ranges = [ip_network(one) for one in cidrs(key, stack.get(key))] if stack.get(key) else []
    return [address for address in addresses if not any(ip_address(address) in one for one in ranges)]


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def _pods_behind(service: Object, cluster: Cluster) -> list[Object]:
    selector = service["spec"].get("selector") or {}
    pods = cluster.items("pods", namespace_of(service)) if selector else []
    return [pod for pod in pods if selector.items() <= labels_of(pod).items()]


def _target_ports(service: Object, port: int, pods: list[Object]) -> set[int]:
    """The ports of the pods to which a port of their Service leads."""
    targets = {one.get("targetPort", port) for one in service["spec"].get("ports") or () if one["port"] == port}
    declared = (one for pod in pods for container in pod["spec"]["containers"] for one in container.get("ports") or ())
    named = {one["containerPort"] for one in declared if one.get("name") in targets}
    return named | {target for target in targets if isinstance(target, int)}


def check_dns(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    service = _dns_service(cluster)
    if service is None:
        text = "No Service of the cluster's DNS was found. Name its servers in eco2:dnsPods or eco2:dnsCidrs."
        is_named = stack.is_chosen("dnsPods") or stack.is_chosen("dnsCidrs")
        yield ok("dns", "The stack names its DNS servers.") if is_named else warning("dns", text)
        return
    namespace, pods = namespace_of(service), _pods_behind(service, cluster)
    servers = [(namespace, service["spec"]["selector"], labels_of(pods[0]) if pods else service["spec"]["selector"])]
    ports, addresses = _target_ports(service, _DNS_PORT, pods), []
    for cache in (one for one in cluster.items("daemonsets") if _CACHE.search(name_of(one))):
        template = cache["spec"]["template"]
        ports.add(_DNS_PORT)
        if template["spec"].get("hostNetwork"):
            addresses += [*_local_addresses(template["spec"]), service["spec"]["clusterIP"]]
        else:
            selector = cache["spec"]["selector"].get("matchLabels") or labels_of(template)
            servers.append((namespace_of(cache), selector, labels_of(template)))
    remedy = _dns_pods(stack, servers) | _ports(stack, "dnsPorts", ports)
    if closed := _outside(stack, "dnsCidrs", filter(_is_address, addresses)):
        remedy |= _with(stack, "dnsCidrs", map(ip_network, closed))
    called = f"{namespace}/{name_of(service)}"
    if remedy:
        yield failed("dns", f"The NetworkPolicies would keep pods from the DNS servers of {called}.", remedy)
    elif not any(is_true(pod, "Ready") for pod in pods):
        yield failed("dns", f"No pod of {called} is ready.", command=f"kubectl -n {namespace} get pods")
    else:
        yield ok("dns", f"Pods may ask the DNS servers of {called}.")


def _dns_service(cluster: Cluster) -> Object | None:
    """Other Services may have port 53 too, such as a resolver for a home network."""
    found = [
        service
        for service in cluster.items("services")
        if namespace_of(service) in (_SYSTEM, "openshift-dns")
        and service["spec"].get("selector")
        and any(port["port"] == _DNS_PORT for port in service["spec"].get("ports") or ())
    ]
    return min(found, key=lambda one: (name_of(one) != "kube-dns", "upstream" in name_of(one)), default=None)


def _local_addresses(pod: Object) -> list[str]:
    """What NodeLocal DNSCache listens on, by its flag -localip."""
    words = [word for one in pod["containers"] for word in (*one.get("command", ()), *one.get("args", ()))]
    found = re.search(r"-localip[= ](\S+)", " ".join(words))
    return found[1].split(",") if found else []


def _dns_pods(stack: Stack, servers: list[tuple[str, Mapping[str, str], Mapping[str, str]]]) -> dict[str, str]:
    """Each kind of server comes as its namespace, its selector and all labels of its pods."""
    allowed, needed, is_closed = labelled_pods("dnsPods", stack.get("dnsPods")), [], False
    for namespace, selector, labels in servers:
        is_closed |= not any(space == namespace and labels.get(key) == value for space, key, value in allowed)
        label = next((key for key in _TELLING_LABELS if key in selector), min(selector))
        needed.append(f"{namespace}/{label}={selector[label]}")
    return _with(stack, "dnsPods", needed) if is_closed else {}


def check_api_server(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    """The ranges are never narrowed: a managed cluster replaces its API servers, and they get other addresses."""
    service = cluster.get("services", "kubernetes", "default") or {"spec": {}}
    slices = cluster.items("endpointslices", "default")
    slices = [one for one in slices if labels_of(one).get("kubernetes.io/service-name") == "kubernetes"]
    servers = [address for one in slices for point in one.get("endpoints") or () for address in point["addresses"]]
    addresses = list(filter(_is_address, [service["spec"].get("clusterIP", ""), *servers]))
    ports = sorted({port["port"] for one in (service["spec"], *slices) for port in one.get("ports") or ()})
    remedy = _ports(stack, "kubernetesApiPorts", ports)
    if closed := _outside(stack, "kubernetesApiCidrs", addresses):
        is_narrowed = stack.is_chosen("kubernetesApiCidrs")
        ranges = map(ip_network, closed) if is_narrowed else [stack.get("kubernetesApiCidrs"), "::/0"]
        remedy |= _with(stack, "kubernetesApiCidrs", ranges)
    where = f"the API server at {', '.join(addresses)}, port {' and '.join(map(str, ports))}"
    if remedy:
        yield failed("api server", f"The NetworkPolicies would keep the operators from {where}.", remedy)
    elif _is_hidden_by_cilium(cluster, servers):
        text = (
            "The API server runs on a node, which no address range matches in Cilium, so the operators will not "
            "become ready. Set policy-cidr-match-mode: nodes in Cilium's configuration."
        )
        yield warning("api server", text)
    else:
        yield ok("api server", f"The operators may call {where}.")


def _is_hidden_by_cilium(cluster: Cluster, servers: list[str]) -> bool:
    config = cluster.get("configmaps", "cilium-config", _SYSTEM)
    if config is None or "nodes" in (config.get("data") or {}).get("policy-cidr-match-mode", ""):
        return False
    of_nodes = {one["address"] for node in cluster.items("nodes") for one in node["status"].get("addresses") or ()}
    return not of_nodes.isdisjoint(servers)


def check_webhooks(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    if not stack.is_on("topologyWebhooks") and POSTGRES not in installs(stack):
        return
    workloads = (*cluster.items("deployments"), *cluster.items("daemonsets"))
    agent = next((one for one in workloads if name_of(one) == "konnectivity-agent"), None)
    if agent and stack.get("webhookNamespace") != namespace_of(agent):
        text = "The API server calls webhooks through the pods of konnectivity, which the NetworkPolicies would refuse."
        yield failed("webhooks", text, {"webhookNamespace": namespace_of(agent)})
    else:
        yield ok("webhooks", "The API server may call the operators' webhooks.")


def check_called_services(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    """A NetworkPolicy names the port of the pods, which may differ from that of their Service."""
    for key, port_key in _CALLED.items():
        try:
            url = urlsplit(stack.get(key))
            port = url.port or (443 if url.scheme == "https" else 80)
        except ValueError as error:
            yield failed(key, f"It is no URL: {error}.")
            continue
        host = SERVICE_HOST.fullmatch(url.hostname or "")
        if host is None or (key == "modelBaseUrl" and stack.get("model") == "builtin"):
            continue
        name, namespace = host[0].partition(".")[0], host["namespace"]
        if (service := cluster.get("services", name, namespace)) is None:
            yield warning(key, f"The cluster has no Service {namespace}/{name}.")
            continue
        targets = _target_ports(service, port, _pods_behind(service, cluster))
        if targets and (stack.number(port_key) or port) not in targets:
            text = f"The NetworkPolicies would not allow port {min(targets)} of the pods of {namespace}/{name}."
            yield failed(key, text, {port_key: str(min(targets))})
        else:
            yield ok(key, f"The Service {namespace}/{name} exists.")


def check_load_balancer(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    """No object says whether a cluster makes load balancers, so this looks for signs of it."""
    if stack.get("apiServiceType") != "LoadBalancer":
        return
    clouds = {node["spec"].get("providerID", "").partition(":")[0] for node in cluster.items("nodes")} - {"", "kind"}
    has_one = any(one.get("status", {}).get("loadBalancer", {}).get("ingress") for one in cluster.items("services"))
    if clouds or has_one or any("metallb" in name_of(one) for one in cluster.items("daemonsets")):
        yield ok("load balancer", "The cluster has a cloud provider, or makes load balancers.")
    else:
        text = (
            "Nothing shows that the cluster makes load balancers, and `pulumi up` waits for one. Install a controller "
            "for them, or set eco2:apiServiceType to ClusterIP."
        )
        yield warning("load balancer", text)
