"""IAM roles that AWS services assume for this stack."""

from collections.abc import Mapping, Sequence
from typing import Any

import pulumi
from pulumi_aws import iam

MANAGED = "arn:aws:iam::aws:policy"
TAGS = {"part-of": "eco2", "managed-by": "pulumi"}
"""Tags for every resource that costs money or holds data."""


def service_role(
    name: str,
    *,
    trust: iam.PolicyDocumentArgs,
    policies: Mapping[str, str],
    parent: pulumi.Resource,
) -> tuple[iam.Role, list[iam.RolePolicyAttachment]]:
    """Creates a role and attaches managed policies. ``policies`` maps each policy's purpose to its ARN."""
    child = pulumi.ResourceOptions(parent=parent)
    role = iam.Role(name, assume_role_policy=trust, tags=TAGS, opts=child)
    attached = [
        iam.RolePolicyAttachment(f"{name}-{purpose}", role=role.name, policy_arn=arn, opts=child)
        for purpose, arn in policies.items()
    ]
    return role, attached


def trust(service: str, actions: Sequence[str], condition: Mapping[str, Any] | None = None) -> iam.PolicyDocumentArgs:
    """Returns a trust policy that lets only ``service`` assume the role, and only under ``condition``."""
    # A statement for each action: the SDK fails to serialize a list of them inside of a role.
    statements = [
        iam.PolicyStatementArgs(
            effect=iam.PolicyStatementEffect.ALLOW,
            principal=iam.ServicePrincipalArgs(service=service),
            action=action,
            condition=condition,
        )
        for action in actions
    ]
    return iam.PolicyDocumentArgs(
        version=iam.PolicyDocumentVersion.POLICY_DOCUMENT_VERSION_2012_10_17, statement=statements
    )


def trust_of_pods(cluster_name: str, namespace: str, service_account: str) -> iam.PolicyDocumentArgs:
    """Returns a trust policy for the pods of one service account in one cluster, through EKS Pod Identity."""
    tags = {
        "aws:RequestTag/eks-cluster-name": cluster_name,
        "aws:RequestTag/kubernetes-namespace": namespace,
        "aws:RequestTag/kubernetes-service-account": service_account,
    }
    return trust("pods.eks.amazonaws.com", ["sts:AssumeRole", "sts:TagSession"], {"StringEquals": tags})
