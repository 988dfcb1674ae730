"""Checks that PostgreSQL's pods can assume the IAM role for backups."""

from collections.abc import Iterator

from eco2._base.subprocesses import ProgramError
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.preflight import eks
from eco2._cli.preflight.platforms import is_eks
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient

_SUBJECT = "backups"
_ROLE = "backupRoleArn"


def check_backup_role(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """backupRoleArn uses IAM roles for service accounts (IRSA), which needs a webhook and an OIDC provider in IAM."""
    if not (stack.is_eco2 and stack.get(_ROLE)):
        return
    if not is_eks(cluster) and cluster.get("mutatingwebhookconfigurations", "pod-identity-webhook") is None:
        text = f"eco2:{_ROLE} needs EKS or its pod identity webhook, and the cluster has neither. Use access keys."
        yield failed_finding(_SUBJECT, text)
    else:
        yield _check_oidc_provider(stack, cluster)


def _check_oidc_provider(stack: Stack, cluster: ClusterClient) -> Finding:
    role = stack.get(_ROLE)
    try:
        issuer = str(cluster.get_raw("/.well-known/openid-configuration").get("issuer", "")).removeprefix("https://")
        provider = f"{role.partition(':role/')[0]}:oidc-provider/{issuer}"
        eks.call_aws(
            stack, cluster, "iam", "get-open-id-connect-provider", f"--open-id-connect-provider-arn={provider}"
        )
    except ProgramError as error:
        needs = f"eco2:{_ROLE} needs an OIDC provider for this cluster in the account of {role}"
        if "(NoSuchEntity)" not in error.errors:
            return warning_finding(_SUBJECT, f"{needs}, which could not be checked. {error}")
        instead = (
            ", or remove the setting and set eco2:awsBackups to true" if stack.has_setting("awsClusterName") else ""
        )
        name = stack.get("awsClusterName") or "NAME"
        command = f"eksctl utils associate-iam-oidc-provider --cluster {name} --approve"
        return failed_finding(_SUBJECT, f"{needs}, and there is none. Create it{instead}.", command=command)
    return ok_finding(
        _SUBJECT, f"The account of {role} has the cluster's OIDC provider. The role's policies are not checked."
    )
