"""Settings of the stack's AWS resources."""

import re
from dataclasses import dataclass
from typing import Annotated

from ..library.engine.checks import at_least, one_of
from ..library.engine.errors import SettingsError
from ..library.settings.keys import Group, Key

ROTATE = "ROTATE"
SET = "SET"
ZONES = 3
"""Brokers in three zones keep their majority when any one zone fails. Brokers in two zones do not."""


@dataclass(frozen=True, kw_only=True)
class AwsSettings(Group):
    """Adds broker nodes, volumes, a registry and, optionally, ElastiCache and RDS to an existing EKS cluster."""

    cluster_name: Annotated[str, Key("awsClusterName")]
    vpc_id: Annotated[str, Key("awsVpcId")]
    subnet_ids: Annotated[str, Key("awsSubnetIds")]
    cluster_security_group: Annotated[str, Key("awsClusterSecurityGroupId")]
    data_instance_type: Annotated[str, Key("awsDataInstanceType")]
    data_ami_type: Annotated[str, Key("awsDataAmiType")]
    data_disk_gib: Annotated[int, Key("awsDataDiskGib", at_least(20))]
    cni_on_nodes: Annotated[bool, Key("awsCniOnNodes")]
    ebs_csi: Annotated[bool, Key("awsEbsCsi")]
    pod_identity_agent: Annotated[bool, Key("awsPodIdentityAgent")]
    repository: Annotated[str, Key("awsRepository")]
    elasticache_token_update: Annotated[str, Key("elasticacheTokenUpdate", one_of("", ROTATE, SET))]
    elasticache_node_type: Annotated[str, Key("elasticacheNodeType")]
    rds_instance_class: Annotated[str, Key("rdsInstanceClass")]

    @property
    def subnets(self) -> tuple[str, ...]:
        return tuple(subnet.strip() for subnet in self.subnet_ids.split(",") if subnet.strip())

    def __post_init__(self) -> None:
        super().__post_init__()
        stores = self.elasticache_node_type or self.rds_instance_class
        if not self.cluster_name:
            if stores:
                raise SettingsError(
                    "elasticacheNodeType and rdsInstanceClass need awsClusterName. Set it to your EKS cluster."
                )
            return
        for subnet in self.subnets:
            check_id("awsSubnetIds", subnet, "subnet")
        if len(set(self.subnets)) < ZONES:
            raise SettingsError(
                f"awsSubnetIds must be {ZONES} subnets or more, each in a different zone (got {self.subnet_ids!r}): "
                "with fewer zones, one zone's failure can cost the brokers their majority. See docs/how-to/aws.md."
            )
        check_id("awsClusterSecurityGroupId", self.cluster_security_group, "sg")
        if stores:
            check_id("awsVpcId", self.vpc_id, "vpc")


def check_id(name: str, value: str, prefix: str) -> None:
    if not re.fullmatch(rf"{prefix}-[0-9a-f]{{8,17}}", value):
        raise SettingsError(
            f"{name} needs an identifier {prefix}-… (got {value!r}). See docs/how-to/aws.md for how to find it."
        )
