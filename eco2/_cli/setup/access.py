"""Keeps a new stack's API private until it is protected, and opens it on request.

Pulumi.prod.yaml and policies/prod.json still describe an open API, because deployed checkouts read these files.
An issuer alone never adds a load balancer, because the stack's owner may have put an ingress in front of the API.
"""

import shlex

from eco2._base.errors import CliError
from eco2._cli.preflight import access
from eco2._cli.preflight.access import CLUSTER_IP, LOAD_BALANCER, SERVICE_TYPE
from eco2._cli.preflight.eks import has_chosen_scheme
from eco2._cli.preflight.platforms import is_eks
from eco2._cli.preflight.settings import is_production
from eco2._cli.setup.options import LATER, NONE
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from infra.config.network import _is_private, cidrs
from infra.library.checks import SettingsError

_OPEN = f"--set apiServiceType={LOAD_BALANCER}"


def plan_access(plan: SetupPlan, cluster: ClusterClient, issuer: str) -> None:
    """``issuer`` is this run's answer about the issuer, or "". Raises ``CliError`` and ``SettingsError``."""
    before = plan.before
    if not before.is_eco2:
        return
    if before.is_chosen(SERVICE_TYPE) and access.is_private(before) and not access.is_private(plan.stack):
        _open_api(plan, cluster, issuer)
    elif not before.is_deployed and (issuer == LATER or _is_without_own_load_balancer(plan)):
        _protect_api(plan, cluster)


def wants_load_balancer(plan: SetupPlan) -> bool:
    """Returns whether the user, and not only Pulumi.prod.yaml, has asked for a load balancer."""
    is_requested = SERVICE_TYPE in plan.asked_for or plan.stack.has_setting("apiCertificateArn")
    return is_requested and not access.is_private(plan.stack)


def may_be_open(stack: Stack) -> bool:
    """Returns whether anybody may be able to call the API. Invalid settings do not count as protection."""
    try:
        return access.is_open_to_anybody(stack)
    except SettingsError:
        return not access.is_private(stack)


def _is_without_own_load_balancer(plan: SetupPlan) -> bool:
    """Returns whether the user has just chosen ClusterIP, or sets up a stack behind the cluster's gateway."""
    is_first_run = "eco2:redisPassword" in plan.secrets
    has_other_gateway = is_first_run and plan.stack.has_setting("gatewayNamespace") and not wants_load_balancer(plan)
    return plan.values.get(SERVICE_TYPE) == CLUSTER_IP or (has_other_gateway and not plan.stack.is_chosen("authIssuer"))


def _protect_api(plan: SetupPlan, cluster: ClusterClient) -> None:
    plan.is_exempt_from_tokens = False
    if wants_load_balancer(plan):
        _require_protection(plan.stack)
    if may_be_open(plan.stack):
        plan.choose_setting(SERVICE_TYPE, CLUSTER_IP, f"--issuer {LATER}")
    elif not access.is_private(plan.stack):
        _admit_public_ranges(plan, cluster)


def _open_api(plan: SetupPlan, cluster: ClusterClient, issuer: str) -> None:
    if issuer == NONE and access.is_open_to_anybody(plan.stack):
        plan.is_exempt_from_tokens = True
        return
    _require_protection(plan.stack)
    if plan.before.is_deployed and is_eks(cluster):
        _require_deployed_issuer(plan)
    _admit_public_ranges(plan, cluster)


def _require_protection(stack: Stack) -> None:
    if access.is_open_to_anybody(stack):
        request = "A certificate's ARN needs" if stack.has_setting("apiCertificateArn") else f"{_OPEN} creates"
        raise CliError(
            f"{request} a load balancer, through which anybody could act as any user. Nothing was written. Pass "
            f"--issuer URL or --set clientCidrs=RANGES. To accept the risk, pass --issuer {NONE}."
        )


def _require_deployed_issuer(plan: SetupPlan) -> None:
    """A load balancer with IP targets is created before the gateway's pods are replaced, so it reaches the old pods."""
    stack = plan.stack
    is_deployed = stack.get("authIssuer") in stack.outputs.get("api_users", plan.before.get("authIssuer"))
    without_tokens = stack.with_settings(dict.fromkeys(("authIssuer", "authAudience", "authJwksUri", "authJwks"), ""))
    if not is_deployed and access.is_open_to_anybody(without_tokens):
        raise CliError(
            f"{_OPEN}: the running gateway does not check this issuer's tokens yet, and the load balancer could reach "
            "it during the update. Nothing was written. First set only the issuer and run `pulumi up`, and then "
            "repeat this command."
        )


def _admit_public_ranges(plan: SetupPlan, cluster: ClusterClient) -> None:
    """Requests an internet-facing load balancer for clients on the internet. On EKS, the default may be internal."""
    stack = plan.stack
    has_public_clients = not all(map(_is_private, cidrs("clientCidrs", stack.get("clientCidrs"))))
    is_undecided = not has_chosen_scheme(stack) and not access.has_internal_load_balancer(stack)
    if has_public_clients and is_undecided and is_eks(cluster):
        plan.choose_setting("apiLoadBalancerScheme", "internet-facing", "--set clientCidrs")


def describe_private_api(stack: Stack) -> str:
    """Returns how to reach and open an API that is private by choice or in production, or "" for any other."""
    is_relevant = is_production(stack) or (stack.is_eco2 and stack.is_chosen(SERVICE_TYPE))
    if not is_relevant or not access.is_private(stack) or stack.has_setting("gatewayNamespace"):
        return ""
    setup = f"eco2 setup --stack {shlex.quote(stack.name)}"
    lines = [
        "The API is private: it has no load balancer. After `pulumi up`, reach it with:",
        f"  {access.port_forward_command(stack)}",
    ]
    if may_be_open(stack.with_settings({SERVICE_TYPE: LOAD_BALANCER})):
        lines += [
            "Before you open it, require tokens or restrict its clients. Run one of these, and then `pulumi up`:",
            f"  {setup} --issuer URL --audience NAME",
            f"  {setup} --set clientCidrs=RANGES",
        ]
    return "\n".join([*lines, f"To open it ({access.GUIDE}), run this, and `pulumi up` again:", f"  {setup} {_OPEN}"])
