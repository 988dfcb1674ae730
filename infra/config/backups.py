"""Settings for backing up and restoring PostgreSQL."""

from dataclasses import dataclass, field
from typing import Annotated

import pulumi

from ..library.engine.checks import Check, at_least
from ..library.engine.errors import SettingsError
from ..library.postgres import backups
from ..library.settings.addresses import cidrs
from ..library.settings.keys import Group, Key
from .checks import check_api_key


def _check_if_set(check: Check) -> Check:
    return lambda name, value: value and check(name, value)


@dataclass(frozen=True, kw_only=True)
class BackupSettings(Group):
    """A restore uses the same S3 service and credentials as the backups."""

    url: Annotated[str, Key("backupUrl", _check_if_set(backups.check_url))]
    endpoint: Annotated[str, Key("backupEndpoint", backups.check_endpoint)]
    access_key_id: Annotated[str, Key("backupAccessKeyId", check_api_key)] = field(repr=False)
    secret_access_key: Annotated[str, Key("backupSecretAccessKey", check_api_key, is_secret=True)] = field(repr=False)
    role_arn: Annotated[str, Key("backupRoleArn", backups.check_role)]
    address_ranges: Annotated[str, Key("backupCidrs", cidrs)]
    schedule: Annotated[str, Key("backupSchedule", backups.check_schedule)]
    retention_days: Annotated[int, Key("backupRetentionDays", at_least(1))]
    max_age_hours: Annotated[int, Key("backupMaxAgeHours", at_least(1))]
    restore_url: Annotated[str, Key("restoreUrl", _check_if_set(backups.check_url))]
    restore_time: Annotated[str, Key("restoreTime", _check_if_set(backups.format_utc))]
    by_aws: Annotated[bool, Key("awsBackups")]

    def __post_init__(self) -> None:
        super().__post_init__()
        if (self.access_key_id == "") != (self.secret_access_key == ""):
            raise SettingsError("Set both backupAccessKeyId and backupSecretAccessKey, or neither of them.")
        if self.access_key_id != "" and self.role_arn:
            raise SettingsError("Set either backupRoleArn, or backupAccessKeyId and backupSecretAccessKey.")
        others = {
            "backupAccessKeyId": self.access_key_id,
            "backupRoleArn": self.role_arn,
            "backupEndpoint": self.endpoint,
        }
        if self.by_aws and (given := [key for key, value in others.items() if value]):
            raise SettingsError(
                f"awsBackups uses Amazon S3 with a role that the stack creates. Unset {' and '.join(given)}, or set "
                "awsBackups to false."
            )
        if self.restore_time and not self.restore_url:
            raise SettingsError("restoreTime needs restoreUrl, the backupUrl of the stack that made the backups.")
        if self.url and self.url.rstrip("/") == self.restore_url.rstrip("/"):
            raise SettingsError(
                f"backupUrl and restoreUrl are both {self.url}, and two databases cannot share one archive. Give "
                "backupUrl a new path."
            )

    @property
    def is_enabled(self) -> bool:
        return bool(self.url) or self.by_aws

    def scheduled_backups(self, aws_url: pulumi.Input[str] = "") -> backups.Backups | None:
        """``aws_url`` is the bucket that ``awsBackups`` creates if ``backupUrl`` names none."""
        if not self.is_enabled:
            return None
        return backups.Backups(
            bucket=self._build_bucket_args(self.url or aws_url),
            schedule=self.schedule,
            retention_days=self.retention_days,
            max_age_hours=self.max_age_hours,
        )

    def requested_restore(self) -> backups.Restore | None:
        if not self.restore_url:
            return None
        return backups.Restore(bucket=self._build_bucket_args(self.restore_url), time=self.restore_time)

    def _build_bucket_args(self, url: pulumi.Input[str]) -> backups.Bucket:
        return backups.Bucket(
            url=url,
            endpoint=self.endpoint,
            access_key_id=self.access_key_id,
            secret_access_key=self.secret_access_key,
            role_arn=self.role_arn,
            cidrs=cidrs("backupCidrs", self.address_ranges),
            pod_identity=self.by_aws,
        )
