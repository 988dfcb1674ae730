"""Checks what the stack's NetworkPolicies must allow in this cluster. A fix never removes a chosen value."""

from collections.abc import Iterable, Iterator
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.manifests import possible_manifest_keys
from eco2._cli.preflight.operators import find_deployment
from eco2._cli.preflight.platforms import SYSTEM, find_daemon_set, is_auto_mode, is_eks, is_gke
from eco2._cli.preflight.settings import is_production
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of, namespace_of
from eco2._project.stack_file import POSTGRES
from infra.config.services import AWS_CONTROLLER
from infra.library.kubernetes.flows import SERVICE_HOST
from infra.library.settings.addresses import cidrs, port_numbers

AWS_CONTROLLER_NAME = "aws-load-balancer-controller"
ENFORCEMENT = "network policies"
_POLICY_AGENTS = (
    "anetd",
    "antrea-agent",
    "azure-npm",
    "calico-node",
    "canal",
    "cilium",
    "kube-network-policies",
    "kube-router",
)
"""The DaemonSets that enforce NetworkPolicies."""
_VPC_CNI, _FLANNEL = "aws-node", "kube-flannel-ds"
_AKS_LABEL = "kubernetes.azure.com/cluster"
_PORT_KEY_BY_URL_KEY = {"modelBaseUrl": "modelPodPort", "otlpEndpoint": "otlpPodPort", "authJwksUri": "authJwksPodPort"}


def extend_list_setting(stack: Stack, key: str, needed: Iterable[object]) -> dict[str, str]:
    chosen = stack.get(key).split(",") if stack.is_chosen(key) else []
    return {key: ",".join(dict.fromkeys(filter(None, [*map(str.strip, chosen), *map(str, needed)])))}


def extend_port_setting(stack: Stack, key: str, needed: Iterable[int]) -> dict[str, str]:
    ports = sorted(set(needed))
    return {} if set(ports) <= set(port_numbers(key, stack.get(key))) else extend_list_setting(stack, key, ports)


def addresses_outside_cidrs(stack: Stack, key: str, addresses: Iterable[str]) -> list[str]:
    """Returns the addresses that are outside all of a setting's CIDR ranges."""
    ranges = [ip_network(cidr) for cidr in cidrs(key, stack.get(key))] if stack.get(key) else []
    return [address for address in addresses if not any(ip_address(address) in network for network in ranges)]


def is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def find_service_pods(service: Object, cluster: ClusterClient) -> list[Object]:
    selector = service["spec"].get("selector") or {}
    pods = cluster.items("pods", namespace_of(service)) if selector else []
    return [pod for pod in pods if selector.items() <= labels_of(pod).items()]


def target_ports(service: Object, port: int, pods: list[Object]) -> set[int]:
    """Returns the pod ports that a Service port targets."""
    targets = {entry.get("targetPort", port) for entry in service["spec"].get("ports") or () if entry["port"] == port}
    declared = (
        entry for pod in pods for container in pod["spec"]["containers"] for entry in container.get("ports") or ()
    )
    named = {entry["containerPort"] for entry in declared if entry.get("name") in targets}
    return named | {target for target in targets if isinstance(target, int)}


def check_enforcement(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Every cluster accepts NetworkPolicies, also one that does not enforce them."""
    if advice := _enforcement_advice(cluster):
        text = "The cluster does not enforce NetworkPolicies"
        if stack.is_eco2:
            text += ", so any pod could read and erase users' data without a token"
        report = failed_finding if is_production(stack) else warning_finding
        yield report(ENFORCEMENT, f"{text}. {advice}")
    elif stack.is_on("production") and not (is_auto_mode(cluster) or _has_policy_agent(cluster)):
        text = "Eco² cannot tell whether the cluster's network plugin enforces NetworkPolicies."
        if stack.is_eco2:
            text += " Without them, any pod could act as any user. Once the stack is deployed, doctor tests them."
            yield warning_finding(ENFORCEMENT, text, command=f"eco2 doctor --stack {stack.name}")
        else:
            yield warning_finding(ENFORCEMENT, f"{text} Check the plugin's documentation.")


def _list_containers(cluster: ClusterClient, daemon_set: str) -> list[Object]:
    found = find_daemon_set(cluster, daemon_set)
    return list(found["spec"]["template"]["spec"]["containers"]) if found else []


def _has_policy_agent(cluster: ClusterClient) -> bool:
    """The agent can also be a container of vpc-cni or of Flannel's chart."""
    arguments = (word for container in _list_containers(cluster, _VPC_CNI) for word in container.get("args", ()))
    images = (container.get("image", "") for container in _list_containers(cluster, _FLANNEL))
    return (
        any(find_daemon_set(cluster, name) for name in _POLICY_AGENTS)
        or "--enable-network-policy=true" in arguments
        or any("kube-network-policies" in image for image in images)
    )


def _enforcement_advice(cluster: ClusterClient) -> str:
    """Returns "" unless the cluster is known to ignore NetworkPolicies."""
    if is_auto_mode(cluster):
        config = (cluster.get("configmaps", "amazon-vpc-cni", SYSTEM) or {}).get("data") or {}
        if config.get("enable-network-policy-controller") != "true":
            return f'Set enable-network-policy-controller: "true" in the ConfigMap {SYSTEM}/amazon-vpc-cni.'
    if _has_policy_agent(cluster):
        return ""
    if is_gke(cluster):
        return (
            "Use a cluster with Dataplane V2, or run `gcloud container clusters update NAME` first with "
            "--update-addons=NetworkPolicy=ENABLED and then with --enable-network-policy, which recreates the nodes."
        )
    if any(_AKS_LABEL in labels_of(node) for node in cluster.items("nodes")):
        return (
            "Run `az aks update --resource-group GROUP --name NAME --network-policy calico`, which reimages the nodes."
        )
    if find_daemon_set(cluster, _VPC_CNI):
        return 'Add "enableNetworkPolicy": "true" to the configuration values of the add-on vpc-cni.'
    if len(_list_containers(cluster, _FLANNEL)) == 1:
        return "Flannel ignores them. Install kube-network-policies or Calico beside it."
    return ""


def check_api_server(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks access to the API server. It never narrows the ranges, because managed API servers change address."""
    service = cluster.get("services", "kubernetes", "default") or {"spec": {}}
    slices = cluster.items("endpointslices", "default")
    slices = [
        endpoint_slice
        for endpoint_slice in slices
        if labels_of(endpoint_slice).get("kubernetes.io/service-name") == "kubernetes"
    ]
    servers = [
        address
        for endpoint_slice in slices
        for point in endpoint_slice.get("endpoints") or ()
        for address in point["addresses"]
    ]
    addresses = list(filter(is_address, [service["spec"].get("clusterIP", ""), *servers]))
    ports = sorted({port["port"] for source in (service["spec"], *slices) for port in source.get("ports") or ()})
    remedy = extend_port_setting(stack, "kubernetesApiPorts", ports)
    if closed := addresses_outside_cidrs(stack, "kubernetesApiCidrs", addresses):
        is_narrowed = stack.is_chosen("kubernetesApiCidrs")
        ranges = map(ip_network, closed) if is_narrowed else [stack.get("kubernetesApiCidrs"), "::/0"]
        remedy |= extend_list_setting(stack, "kubernetesApiCidrs", ranges)
    description = f"the API server at {', '.join(addresses)}, port {' and '.join(map(str, ports))}"
    if remedy:
        yield failed_finding(
            "api server", f"The NetworkPolicies would block the operators' access to {description}.", remedy
        )
    elif _is_hidden_by_cilium(cluster, servers):
        text = (
            "The API server runs on a node, which no address range matches in Cilium, so the operators will not "
            "become ready. Set policy-cidr-match-mode: nodes in Cilium's configuration."
        )
        yield warning_finding("api server", text)
    elif not servers:
        text = "The API server's address is unknown. Check that eco2:kubernetesApiCidrs and its ports include it."
        yield warning_finding("api server", text)
    else:
        yield ok_finding("api server", f"The stack's NetworkPolicies let the operators call {description}.")


def _is_hidden_by_cilium(cluster: ClusterClient, servers: list[str]) -> bool:
    config = cluster.get("configmaps", "cilium-config", SYSTEM)
    if config is None or "nodes" in (config.get("data") or {}).get("policy-cidr-match-mode", ""):
        return False
    node_addresses = {
        entry["address"] for node in cluster.items("nodes") for entry in node["status"].get("addresses") or ()
    }
    return not node_addresses.isdisjoint(servers)


def check_webhooks(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if not stack.is_on("topologyWebhooks") and POSTGRES not in possible_manifest_keys(stack):
        return
    workloads = (*cluster.items("deployments"), *cluster.items("daemonsets"))
    agent = next((workload for workload in workloads if name_of(workload) == "konnectivity-agent"), None)
    if agent and stack.get("webhookNamespace") != namespace_of(agent):
        text = "The API server calls webhooks through the konnectivity pods, which the NetworkPolicies would block."
        yield failed_finding("webhooks", text, {"webhookNamespace": namespace_of(agent)})
    else:
        yield ok_finding("webhooks", "The stack's NetworkPolicies let the API server call the operators' webhooks.")


def check_called_services(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks access to in-cluster Services. A NetworkPolicy needs the pods' port, which may not be the Service's."""
    for key, port_key in _PORT_KEY_BY_URL_KEY.items():
        try:
            url = urlsplit(stack.get(key))
            port = url.port or (443 if url.scheme == "https" else 80)
        except ValueError as error:
            yield failed_finding(key, f"The value is not a valid URL: {error}.")
            continue
        host = SERVICE_HOST.fullmatch(url.hostname or "")
        if host is None or (key == "modelBaseUrl" and (not stack.is_eco2 or stack.get("model") == "builtin")):
            continue
        name = host[0].partition(".")[0]
        namespace = host["namespace"]
        if (service := cluster.get("services", name, namespace)) is None:
            yield warning_finding(key, f"The cluster has no Service {namespace}/{name}.")
            continue
        targets = target_ports(service, port, find_service_pods(service, cluster))
        if not targets:
            text = (
                f"Eco² cannot tell whether the NetworkPolicies allow the connection, because no pod port was found for "
                f"port {port} of {namespace}/{name}. Check the URL's port and eco2:{port_key}."
            )
            yield warning_finding(key, text)
        elif (stack.get_int(port_key) or port) not in targets:
            text = f"The NetworkPolicies would not allow port {min(targets)} of the pods of {namespace}/{name}."
            yield failed_finding(key, text, {port_key: str(min(targets))})
        else:
            yield ok_finding(key, f"The Service {namespace}/{name} exists.")


def check_load_balancer(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Looks for signs of a load balancer controller, because Kubernetes has no API that reports one."""
    if stack.get("apiServiceType") != "LoadBalancer":
        return
    clouds = {node["spec"].get("providerID", "").partition(":")[0] for node in cluster.items("nodes")} - {"", "kind"}
    has_one = any(
        service.get("status", {}).get("loadBalancer", {}).get("ingress") for service in cluster.items("services")
    )
    has_metallb = any("metallb" in name_of(workload) for workload in cluster.items("daemonsets"))
    if stack.get("apiLoadBalancerClass") == AWS_CONTROLLER and not find_deployment(cluster, AWS_CONTROLLER_NAME):
        text = f"The class {AWS_CONTROLLER} needs the AWS Load Balancer Controller, which was not found. Install it."
        yield failed_finding("load balancer", text)
    elif clouds or has_one or has_metallb or is_eks(cluster) or is_gke(cluster):
        yield ok_finding("load balancer", "The cluster has a cloud provider or a load balancer controller.")
    else:
        text = (
            "No load balancer controller was found, and `pulumi up` would wait for one. Install a controller, or set "
            "eco2:apiServiceType to ClusterIP."
        )
        yield warning_finding("load balancer", text)
