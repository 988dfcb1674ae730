"""Restricts access to ElastiCache and RDS to the cluster's nodes and pods."""

import pulumi
from pulumi_aws.ec2 import SecurityGroup, SecurityGroupIngressArgs

from ...config.aws import AwsSettings
from .iam import TAGS


def private_access(name: str, port: int, settings: AwsSettings, opts: pulumi.ResourceOptions) -> SecurityGroup:
    """Creates a security group that admits the cluster on one port and allows no outbound connections."""
    return SecurityGroup(
        name,
        description=f"{name}: from the nodes and pods of {settings.cluster_name}",
        vpc_id=settings.vpc_id,
        ingress=[
            SecurityGroupIngressArgs(
                protocol="tcp",
                from_port=port,
                to_port=port,
                security_groups=[settings.cluster_security_group],
                description=settings.cluster_name,
            )
        ],
        egress=[],
        tags=TAGS,
        opts=opts,
    )
