"""Managed PostgreSQL: RDS in two zones, with encryption, backups and deletion protection."""

import math
from dataclasses import dataclass
from functools import partial

import pulumi
from pulumi_aws.rds import Instance, ParameterGroup, ParameterGroupParameterArgs, SubnetGroup

from ...config.aws import AwsSettings
from ...config.checks import check_store_password
from ...config.settings import PostgresSettings
from ...library.engine.errors import SettingsError
from ...library.kubernetes.changes import Change
from ...library.kubernetes.hooks import Inputs, create_before_update_hook
from ...library.kubernetes.resources import amount
from ..postgres.postgres_config import PORT, USER
from .iam import TAGS
from .private_access import private_access

VERSION = "17"
FAMILY = "postgres17"
DATABASE = "eco2"
"""Elsewhere the database is named ``character``, but RDS rejects reserved SQL words."""
PASSWORD_CHECK = partial(check_store_password, "postgresPassword", refused="/")
"""Unlike PostgreSQL, RDS does not allow a slash in a password."""
LEAST_GIB = 20
GIB = 2**30
BACKUP_DAYS = 14


@dataclass(frozen=True, kw_only=True)
class RdsArgs:
    settings: AwsSettings
    postgres: PostgresSettings
    protect: bool

    def __post_init__(self) -> None:
        if self.postgres.host:
            raise SettingsError(
                f"rdsInstanceClass and postgresHost ({self.postgres.host}) are both set. Unset one of them."
            )

    @property
    def storage_gib(self) -> int:
        return max(LEAST_GIB, math.ceil(amount(self.postgres.storage) / GIB))


class Rds(pulumi.ComponentResource):
    host: pulumi.Output[str]
    """The instance's endpoint, which follows failovers."""
    database: pulumi.Output[str]

    def __init__(self, name: str, args: RdsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:rds:Rds", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        subnets = SubnetGroup(name, subnet_ids=list(args.settings.subnets), tags=TAGS, opts=child)
        access = private_access(name, PORT, args.settings, child)
        parameters = ParameterGroup(
            name,
            family=FAMILY,
            # Require TLS. This is the family's default, which RDS always reports as pending-reboot. Any other apply
            # method would show up as a difference after each refresh.
            parameters=[ParameterGroupParameterArgs(name="rds.force_ssl", value="1", apply_method="pending-reboot")],
            tags=TAGS,
            opts=child,
        )
        server = Instance(
            name,
            engine="postgres",
            engine_version=VERSION,
            instance_class=args.settings.rds_instance_class,
            db_name=DATABASE,
            username=USER,
            password=args.postgres.password.apply(PASSWORD_CHECK),
            port=PORT,
            db_subnet_group_name=subnets.name,
            vpc_security_group_ids=[access.id],
            parameter_group_name=parameters.name,
            publicly_accessible=False,
            multi_az=True,
            storage_type="gp3",
            allocated_storage=args.storage_gib,
            max_allocated_storage=2 * args.storage_gib,
            storage_encrypted=True,
            backup_retention_period=BACKUP_DAYS,
            delete_automated_backups=False,
            copy_tags_to_snapshot=True,
            deletion_protection=args.protect,
            skip_final_snapshot=False,
            # A snapshot outlives the stack, and RDS rejects duplicate names. The subnet group has the same lifetime as
            # the instance, and Pulumi gives its name a random suffix.
            final_snapshot_identifier=pulumi.Output.concat("eco2-", subnets.id, "-final"),
            enabled_cloudwatch_logs_exports=["postgresql"],
            auto_minor_version_upgrade=True,
            apply_immediately=True,
            tags=TAGS,
            # Changing db_name would replace the instance, so an existing instance keeps its database name.
            opts=pulumi.ResourceOptions(
                parent=self,
                protect=args.protect or None,
                ignore_changes=["db_name"],
                hooks=create_before_update_hook("eco2-rds", _check_update),
            ),
        )
        self.host = server.address
        self.database = server.db_name
        self.register_outputs({"host": self.host})


def _check_update(old: Inputs, new: Inputs) -> None:
    Change("the RDS instance", old, new).require_not_lower(
        "size in GiB", "allocatedStorage", "its storage cannot shrink"
    )
