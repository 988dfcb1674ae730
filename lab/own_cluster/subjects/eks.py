"""Whether the cluster is one of Amazon EKS, and what the stack's resources on AWS have to know of it."""

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

from infra.config.aws import ZONES
from lab.own_cluster.findings import Finding, failed, ok, warning
from lab.own_cluster.kubectl import Cluster, Object, name_of
from lab.own_cluster.stack import Stack
from lab.own_cluster.subjects.nodes import has_ebs_driver
from lab.own_cluster.subjects.operators import deployment_of
from lab.own_cluster.subjects.tools import server_version
from lab.own_cluster.subprocesses import ProgramError, call

_NAME, _REGION = "awsClusterName", "aws:region"
_SUBNETS, _GROUP, _VPC = "awsSubnetIds", "awsClusterSecurityGroupId", "awsVpcId"


def check_eks(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    if not (stack.is_eco2 and stack.has(_NAME)):
        return
    if "-eks-" not in server_version(cluster):
        text = f"The stack is for the EKS cluster {stack.get(_NAME)}, and {cluster.context()} is not one of EKS."
        yield failed("aws", text, None if stack.resources else {_NAME: ""})
        return
    found, profile = _identity(cluster)
    if other := {key: value for key, value in found.items() if value and value != stack.get(key)}:
        text = f"The stack is for {stack.get(_NAME)} in {stack.get(_REGION)}, and the context is of another cluster."
        yield failed("aws", text, None if stack.resources else other)
        return
    yield _network(stack, stack.get("aws:profile") or profile)
    if not stack.is_deployed:
        yield from _parts_of_cluster(stack, cluster)
    yield from _policy_agent(cluster)


def _identity(cluster: Cluster) -> tuple[dict[str, str], str]:
    """Name and region, and the profile of the login, from a kubeconfig as the AWS CLI or eksctl writes it."""
    config = cluster.read("config", "view", "--minify") or {}
    entry = (config.get("clusters") or [{}])[0]
    login = (config.get("users") or [{}])[0].get("user", {}).get("exec") or {}
    words = " ".join([*(login.get("args") or ()), entry.get("name", "")])
    name = re.search(r"(?:--cluster-name[= ]|--cluster-id[= ]| -i |:cluster/)([\w-]+)", words)
    region = re.search(r"\.([a-z]+(?:-[a-z]+)+-\d)\.", entry.get("cluster", {}).get("server", ""))
    profile = next((one["value"] for one in login.get("env") or () if one["name"] == "AWS_PROFILE"), "")
    return {_NAME: name[1] if name else "", _REGION: region[1] if region else ""}, profile


@cache
def _aws(region: str, profile: str, *arguments: str) -> Any:
    options = [f"--region={region}"] * bool(region) + [f"--profile={profile}"] * bool(profile)
    return json.loads(call("aws", *arguments, *options, "--output=json"))


def _network(stack: Stack, profile: str) -> Finding:
    has_stores = stack.has("elasticacheNodeType") or stack.has("rdsInstanceClass")
    missing = [key for key in (_SUBNETS, _GROUP, *([_VPC] if has_stores else [])) if not stack.has(key)]
    name, region = stack.get(_NAME), stack.get(_REGION)
    if not missing:
        return ok("aws", f"The stack is for {name} in {region}.")
    by_hand = f"eco2 setup --stack {stack.name} {' '.join(f'--set {key}=…' for key in missing)}"
    try:
        vpc = _aws(region, profile, "eks", "describe-cluster", f"--name={name}")["cluster"]["resourcesVpcConfig"]
        found = {_GROUP: vpc["clusterSecurityGroupId"], _VPC: vpc["vpcId"]}
        if _SUBNETS in missing:
            subnets = _aws(region, profile, "ec2", "describe-subnets", "--subnet-ids", *vpc["subnetIds"])["Subnets"]
            private = _one_in_each_zone(subnets)
            if len(private) < ZONES:
                text = f"The brokers need private subnets in {ZONES} zones, and {name} has them in {len(private)}."
                return failed("aws", text, command=by_hand)
            found[_SUBNETS] = ",".join(private[:ZONES])
    except ProgramError as error:
        return failed("aws", f"The network of {name} could not be read. {error}", command=by_hand)
    return failed("aws", f"The stack does not know the network of {name}.", {key: found[key] for key in missing})


def _one_in_each_zone(subnets: list[Object]) -> list[str]:
    """Private ones: they give no public addresses, and are not marked for public load balancers."""
    by_zone: dict[str, str] = {}
    for subnet in sorted(subnets, key=lambda one: (one["AvailabilityZone"], one["SubnetId"])):
        tags = {tag["Key"] for tag in subnet.get("Tags") or ()}
        if not subnet["MapPublicIpOnLaunch"] and "kubernetes.io/role/elb" not in tags:
            by_zone.setdefault(subnet["AvailabilityZone"], subnet["SubnetId"])
    return list(by_zone.values())


def _daemon_set(cluster: Cluster, name: str) -> Object | None:
    return next((one for one in cluster.items("daemonsets") if name_of(one) == name), None)


def _parts_of_cluster(stack: Stack, cluster: Cluster) -> Iterator[Finding]:
    """Only before the first update: afterwards, the add-ons that are there may be the stack's own."""
    add_ons = {
        "awsEbsCsi": ("the EBS driver", has_ebs_driver(cluster)),
        "awsPodIdentityAgent": ("the pod identity agent", bool(_daemon_set(cluster, "eks-pod-identity-agent"))),
    }
    has_own = any(one["type"] == "aws:eks/addon:Addon" for one in stack.resources)
    for key, (called, is_there) in add_ons.items():
        if is_there and stack.is_on(key) and not has_own:
            yield failed("aws", f"The cluster has {called}, and the stack would install it again.", {key: "false"})
    account = cluster.get("serviceaccounts", "aws-node", "kube-system") or {"metadata": {}}
    if "eks.amazonaws.com/role-arn" in account["metadata"].get("annotations", {}) and stack.is_on("awsCniOnNodes"):
        text = "vpc-cni has a role of its own, so the data nodes need no right to change the network."
        yield warning("aws", text, {"awsCniOnNodes": "false"})
    if stack.get("apiServiceType") == "LoadBalancer" and deployment_of(cluster, "aws-load-balancer-controller"):
        yield from _load_balancer(stack)


def _load_balancer(stack: Stack) -> Iterator[Finding]:
    """Setup opens it to the internet only if callers need a token."""
    if not stack.is_chosen("apiLoadBalancerClass"):
        text = "The cluster has the AWS Load Balancer Controller, and the stack does not name it."
        yield warning("aws", text, {"apiLoadBalancerClass": "service.k8s.aws/nlb"})
    if not stack.is_chosen("apiLoadBalancerScheme"):
        text = "Without eco2:apiLoadBalancerScheme, the internet cannot reach the load balancer."
        yield warning("aws", text, {"apiLoadBalancerScheme": "internet-facing"} if stack.has("authIssuer") else None)


def _policy_agent(cluster: Cluster) -> Iterator[Finding]:
    plugin = _daemon_set(cluster, "aws-node")
    containers = plugin["spec"]["template"]["spec"]["containers"] if plugin else []
    if any("--enable-network-policy=false" in container.get("args", ()) for container in containers):
        yield warning("aws", "vpc-cni does not enforce NetworkPolicies. Set enableNetworkPolicy in the add-on.")
