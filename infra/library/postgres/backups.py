"""Where PostgreSQL's backups are kept, when they are made, and which one a new database starts from."""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime
from urllib.parse import urlsplit

import pulumi

from ..engine.checks import at_least, check_cidrs, check_name
from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import InputList, accepts_inputs, is_plain, when_known
from ..kubernetes.flows import ANYWHERE

_URL = re.compile(r"s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[A-Za-z0-9._=-]+)*/?")
_ROLE = re.compile(r"arn:[a-z-]+:iam::[0-9]{12}:role/[\w+=,.@/-]+")
_CRON_FIELDS = ((0, 59), (0, 23), (1, 31), (1, 12), (0, 6))
_CRON_PART = re.compile(r"(?:\*|([0-9]{1,2})(?:-([0-9]{1,2}))?)(?:/[1-9][0-9]?)?")


@when_known
def check_url(name: str, url: str) -> None:
    if not _URL.fullmatch(str(url)):
        raise SettingsError(f"{name} must be a bucket and a path such as s3://my-backups/prod (got {url!r}).")


@when_known
def _check_bucket_url(url: str) -> None:
    """Only warns about a URL that S3 may accept, because backups that are stored there must stay restorable."""
    if _URL.fullmatch(str(url)) or not re.fullmatch(r"s3://[\w.-]{3,}(/.*)?", str(url)):
        check_url("url", url)
    else:
        warn_once("A Bucket's url has unusual characters. Check that it is like s3://my-backups/prod.")


@when_known
def check_endpoint(name: str, endpoint: str) -> None:
    """Validates an S3 endpoint. The error omits the value, which may contain a password."""
    try:
        parts = urlsplit(endpoint)
        is_good = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and "@" not in parts.netloc
    except ValueError:
        is_good = False
    if endpoint and not is_good:
        raise SettingsError(f"{name} must be an address such as https://s3.example.com, without user or password.")


@when_known
def check_role(name: str, arn: str) -> None:
    if arn and not _ROLE.fullmatch(arn):
        raise SettingsError(f"{name} must be like arn:aws:iam::123456789012:role/backups (got {arn!r}).")


@when_known
def check_schedule(name: str, schedule: str) -> None:
    fields = schedule.split()
    if len(fields) != len(_CRON_FIELDS) or not all(map(_is_cron_field, fields, _CRON_FIELDS)):
        raise SettingsError(
            f"{name} must be five numeric fields of cron, such as '0 3 * * *' for 03:00 UTC every day, with 0 for "
            f"Sunday (got {schedule!r})."
        )


def _is_cron_field(text: str, limits: tuple[int, int]) -> bool:
    minimum, maximum = limits
    return all(
        part and minimum <= int(part[1] or minimum) <= int(part[2] or part[1] or maximum) <= maximum
        for part in map(_CRON_PART.fullmatch, text.split(","))
    )


def format_utc(name: str, time: str) -> str:
    """Converts a time to CloudNativePG's format. The time zone is required, because a guess could be hours off."""
    try:
        moment = datetime.fromisoformat(time)
        if moment.tzinfo is not None:
            return moment.astimezone(UTC).isoformat(" ", "microseconds")
    except (ValueError, OverflowError):
        pass
    raise SettingsError(f"{name} must be a time with its zone, such as 2026-03-01T14:30:00Z (got {time!r}).")


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Bucket:
    """A path in an existing S3 bucket. Without keys, the pods' IAM role is used."""

    url: pulumi.Input[str]
    """The bucket and path, such as ``s3://my-backups/prod``."""
    endpoint: pulumi.Input[str] = ""
    """The URL of an S3-compatible service other than AWS."""
    access_key_id: pulumi.Input[str] = field(default="", repr=False)
    """The access key ID."""
    secret_access_key: pulumi.Input[str] = field(default="", repr=False)
    """The secret access key."""
    role_arn: pulumi.Input[str] = ""
    """On EKS, an IAM role for the database's ``service_account``."""
    cidrs: InputList[str] = (ANYWHERE,)
    """The addresses of an S3 service outside the cluster."""
    pod_identity: bool = False
    """On EKS, uses Pod Identity instead of keys or ``role_arn``."""

    def __post_init__(self) -> None:
        _check_bucket_url(self.url)
        check_endpoint("endpoint", self.endpoint)
        check_role("role_arn", self.role_arn)
        if (self.access_key_id == "") != (self.secret_access_key == ""):
            raise SettingsError("A bucket needs both access_key_id and secret_access_key, or neither of them.")
        if self.has_keys and self.role_arn:
            raise SettingsError("A bucket takes either keys or role_arn, and it has both.")
        if self.pod_identity and not self.may_use_pod_identity:
            raise SettingsError("A bucket with pod_identity takes neither keys nor role_arn. Remove them.")
        check_cidrs("cidrs", self.cidrs)

    @property
    def has_keys(self) -> bool:
        return self.access_key_id != ""

    @property
    def may_use_pod_identity(self) -> bool:
        return not (self.has_keys or self.role_arn)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Backups:
    """Scheduled base backups, and continuous archiving of the write-ahead log."""

    bucket: Bucket
    """The database writes to a folder with its name, which must be empty at first."""
    schedule: pulumi.Input[str] = "0 3 * * *"
    """Five cron fields, in UTC. The first backup runs immediately."""
    retention_days: pulumi.Input[int] = 30
    """How many days back you can restore."""
    max_age_hours: pulumi.Input[int] = 26
    """The alert threshold for the last base backup's age."""

    def __post_init__(self) -> None:
        check_schedule("schedule", self.schedule)
        at_least(1)("retention_days", self.retention_days)
        at_least(1)("max_age_hours", self.max_age_hours)


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Restore:
    """The backups from which a new database is restored. They are only read."""

    bucket: Bucket
    """Where the backups are stored."""
    name: pulumi.Input[str] = ""
    """The ``PostgreSQL`` that created them. Defaults to the new one's name."""
    time: pulumi.Input[str] = ""
    """A time such as ``2026-03-01T14:30:00Z``. Defaults to the end of the archive."""

    def __post_init__(self) -> None:
        if self.name:
            check_name("name", self.name)
        if self.time and is_plain(self.time):
            format_utc("time", self.time)
