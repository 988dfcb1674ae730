"""Checks the stack's AWS settings against the EKS cluster."""

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

from eco2._base.subprocesses import ProgramError, call_program
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.preflight.access import CLUSTER_IP, LOAD_BALANCER, SERVICE_TYPE
from eco2._cli.preflight.network import AWS_CONTROLLER_NAME
from eco2._cli.preflight.nodes import has_ebs_driver
from eco2._cli.preflight.operators import find_deployment
from eco2._cli.preflight.platforms import find_daemon_set, is_auto_mode, is_eks
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object
from infra.config.aws import ZONES
from infra.config.services import AWS_CONTROLLER
from infra.library.kubernetes.load_balancers import AWS_ANNOTATION

_NAME = "awsClusterName"
_REGION = "aws:region"
_SUBNETS = "awsSubnetIds"
_GROUP = "awsClusterSecurityGroupId"
_VPC = "awsVpcId"
_CLASS = "apiLoadBalancerClass"
_AUTO_MODE_CLASS = "eks.amazonaws.com/nlb"
_AGENT = "eks-pod-identity-agent"


def check_eks(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if is_auto_mode(cluster):
        yield from _check_auto_mode(stack, cluster)
        return
    if not stack.is_eco2:
        return
    if not stack.has_setting(_NAME):
        yield from _check_load_balancer(stack, cluster) if is_eks(cluster) else ()
        return
    if not is_eks(cluster):
        context = cluster.get_context_name()
        text = f"The stack is for the EKS cluster {stack.get(_NAME)}, but {context} is not an EKS cluster."
        without_aws = {_NAME: ""} | ({"awsBackups": "false"} if stack.is_on("awsBackups") else {})
        yield failed_finding("aws", text, None if stack.resources else without_aws)
        return
    identity, _ = _read_cluster_identity(cluster)
    if other := {key: value for key, value in identity.items() if value and value != stack.get(key)}:
        text = (
            f"The stack is for {stack.get(_NAME)} in {stack.get(_REGION)}, but the context points to another cluster."
        )
        yield failed_finding("aws", text, None if stack.resources else other)
        return
    if not all(identity.values()):
        text = (
            f"Eco² cannot tell from the kubeconfig whether the context is {stack.get(_NAME)} in {stack.get(_REGION)}."
        )
        yield warning_finding("aws", f"{text} Check eco2:{_NAME} and {_REGION}.")
    yield _check_network_settings(stack, cluster)
    if not stack.is_deployed:
        yield from _check_addons(stack, cluster)
    yield from _check_load_balancer(stack, cluster)
    needs_agent = [f"eco2:{key}" for key in ("awsBackups", "awsEbsCsi") if stack.is_on(key)]
    if needs_agent and not stack.is_on("awsPodIdentityAgent") and not find_daemon_set(cluster, _AGENT):
        text = f"The cluster lacks the add-on {_AGENT}, which is needed for {' and '.join(needs_agent)}."
        yield failed_finding("aws", text, {"awsPodIdentityAgent": "true"})


def _check_auto_mode(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Without AWS resources of its own, a stack can use the nodes, volumes and load balancers of Auto Mode."""
    if stack.is_eco2 and stack.has_setting(_NAME):
        text = (
            "The cluster uses EKS Auto Mode, which the stack's AWS resources do not support: the brokers' node group "
            "needs add-ons that Auto Mode leaves out, and Auto Mode's nodes cannot mount volumes of the stack's EBS "
            "driver. Use a cluster without Auto Mode (docs/how-to/aws.md)."
        )
        if stack.resources:
            yield (warning_finding if stack.is_deployed else failed_finding)("aws", text)
        else:
            command = f"eco2 setup --stack {stack.name} --set {_NAME}="
            yield failed_finding("aws", f"{text} Alternatively, deploy without AWS resources.", command=command)
        return
    text = (
        "The stack is not tested on EKS Auto Mode. Auto Mode replaces nodes at any time, which interrupts each broker "
        "or store that has a single pod."
    )
    yield warning_finding("aws", text)
    if stack.is_eco2:
        yield from _check_load_balancer(stack, cluster)


def _read_cluster_identity(cluster: ClusterClient) -> tuple[dict[str, str], str]:
    """Returns the cluster's name and region, and the AWS profile, from a kubeconfig of the AWS CLI or eksctl."""
    config = {} if cluster.is_in_cluster else cluster.read("config", "view", "--minify") or {}
    entry = (config.get("clusters") or [{}])[0]
    login = (config.get("users") or [{}])[0].get("user", {}).get("exec") or {}
    words = " ".join([*(login.get("args") or ()), entry.get("name", "")])
    name = re.search(r"(?:--cluster-name[= ]|--cluster-id[= ]| -i |:cluster/)([\w-]+)", words)
    region = re.search(r"\.([a-z]+(?:-[a-z]+)+-\d)\.", entry.get("cluster", {}).get("server", ""))
    profile = next((variable["value"] for variable in login.get("env") or () if variable["name"] == "AWS_PROFILE"), "")
    return {_NAME: name[1] if name else "", _REGION: region[1] if region else ""}, profile


@cache
def _call_aws_in_region(region: str, profile: str, *arguments: str) -> Any:
    options = [f"--region={region}"] * bool(region) + [f"--profile={profile}"] * bool(profile)
    return json.loads(call_program("aws", *arguments, *options, "--output=json"))


def call_aws(stack: Stack, cluster: ClusterClient, *arguments: str) -> Any:
    """Runs the AWS CLI with the stack's region and profile, or else the context's. Raises ``ProgramError``."""
    identity, profile = _read_cluster_identity(cluster)
    return _call_aws_in_region(identity[_REGION] or stack.get(_REGION), stack.get("aws:profile") or profile, *arguments)


def _check_network_settings(stack: Stack, cluster: ClusterClient) -> Finding:
    has_stores = stack.has_setting("elasticacheNodeType") or stack.has_setting("rdsInstanceClass")
    missing = [key for key in (_SUBNETS, _GROUP, *([_VPC] if has_stores else [])) if not stack.has_setting(key)]
    name = stack.get(_NAME)
    region = stack.get(_REGION)
    if not missing:
        return ok_finding("aws", f"The stack is for {name} in {region}.")
    by_hand = f"eco2 setup --stack {stack.name} {' '.join(f'--set {key}=…' for key in missing)}"
    try:
        vpc = call_aws(stack, cluster, "eks", "describe-cluster", f"--name={name}")["cluster"]["resourcesVpcConfig"]
        found = {_GROUP: vpc["clusterSecurityGroupId"], _VPC: vpc["vpcId"]}
        if _SUBNETS in missing:
            subnets = call_aws(stack, cluster, "ec2", "describe-subnets", "--subnet-ids", *vpc["subnetIds"])["Subnets"]
            private = _private_subnet_per_zone(subnets)
            if len(private) < ZONES:
                text = f"The brokers need private subnets in {ZONES} zones, and {name} has them in {len(private)}."
                return failed_finding("aws", text, command=by_hand)
            found[_SUBNETS] = ",".join(private[:ZONES])
    except ProgramError as error:
        return failed_finding("aws", f"The network of {name} could not be read. {error}", command=by_hand)
    return failed_finding(
        "aws", f"The stack lacks the network settings of {name}.", {key: found[key] for key in missing}
    )


def _private_subnet_per_zone(subnets: list[Object]) -> list[str]:
    """Returns one private subnet per zone: one that assigns no public IPs and has no public load balancer tag."""
    by_zone: dict[str, str] = {}
    for subnet in sorted(subnets, key=lambda subnet: (subnet["AvailabilityZone"], subnet["SubnetId"])):
        tags = {tag["Key"] for tag in subnet.get("Tags") or ()}
        if not subnet["MapPublicIpOnLaunch"] and "kubernetes.io/role/elb" not in tags:
            by_zone.setdefault(subnet["AvailabilityZone"], subnet["SubnetId"])
    return list(by_zone.values())


def _check_addons(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks the existing add-ons. Call it only before the first update, which may install add-ons itself."""
    add_ons = {
        "awsEbsCsi": ("the EBS driver", has_ebs_driver(cluster)),
        "awsPodIdentityAgent": ("the pod identity agent", bool(find_daemon_set(cluster, _AGENT))),
    }
    has_own = any(resource["type"] == "aws:eks/addon:Addon" for resource in stack.resources)
    for key, (add_on, is_there) in add_ons.items():
        if is_there and stack.is_on(key) and not has_own:
            yield failed_finding(
                "aws", f"The cluster has {add_on}, and the stack would install it again.", {key: "false"}
            )
    account = cluster.get("serviceaccounts", "aws-node", "kube-system") or {"metadata": {}}
    if "eks.amazonaws.com/role-arn" in account["metadata"].get("annotations", {}) and stack.is_on("awsCniOnNodes"):
        text = "vpc-cni has its own IAM role, so the data nodes do not need the CNI permissions."
        yield warning_finding("aws", text, {"awsCniOnNodes": "false"})


def will_create_load_balancer(stack: Stack, cluster: ClusterClient) -> bool:
    """The class and scheme of an existing load balancer must stay, because a change would replace it."""
    if stack.get(SERVICE_TYPE) != LOAD_BALANCER:
        return False
    if not stack.is_deployed:
        return True
    service = cluster.get("services", "scan-api", "scan")
    return service is not None and service["spec"].get("type") == CLUSTER_IP


def _check_load_balancer(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """AWS adds the class only to a new Service. Without it, a deployed one gets a public Classic Load Balancer."""
    if not will_create_load_balancer(stack, cluster):
        return
    if is_auto_mode(cluster):
        controller, wanted = "EKS Auto Mode's load balancing", _AUTO_MODE_CLASS
    elif find_deployment(cluster, AWS_CONTROLLER_NAME):
        controller, wanted = "the AWS Load Balancer Controller", AWS_CONTROLLER
    else:
        return
    chosen = stack.get(_CLASS)
    if not chosen and (stack.is_deployed or not stack.is_chosen(_CLASS)):
        text = f"The cluster has {controller}, but the stack does not use it."
        if stack.is_deployed:
            text += " The API would get a Classic Load Balancer, which is public by default."
        yield warning_finding("aws", text, {_CLASS: wanted})
    # A load balancer can reach pods directly only if vpc-cni gives them addresses of the VPC.
    can_target_pods = chosen == AWS_CONTROLLER and stack.has_setting(_NAME) and find_daemon_set(cluster, "aws-node")
    if can_target_pods and not stack.is_chosen("apiLoadBalancerTargets"):
        text = "With nodes as its targets, the load balancer can lose requests during node updates."
        yield warning_finding("aws", text, {"apiLoadBalancerTargets": "ip"})
    if chosen in (AWS_CONTROLLER, _AUTO_MODE_CLASS):
        yield from _check_load_balancer_scheme(stack)


def has_chosen_scheme(stack: Stack) -> bool:
    """Returns whether a setting or an annotation decides if the AWS load balancer is internal."""
    annotations = stack.get("apiServiceAnnotations")
    is_annotated = any(f'"{AWS_ANNOTATION}{name}"' in annotations for name in ("scheme", "internal"))
    return is_annotated or stack.is_chosen("apiLoadBalancerScheme")


def _check_load_balancer_scheme(stack: Stack) -> Iterator[Finding]:
    """The fix opens the load balancer to the internet only if callers need a token."""
    if not has_chosen_scheme(stack):
        text = "Without eco2:apiLoadBalancerScheme, the internet cannot reach the load balancer."
        yield warning_finding(
            "aws", text, {"apiLoadBalancerScheme": "internet-facing"} if stack.has_setting("authIssuer") else None
        )
