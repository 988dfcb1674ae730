"""The specs of a database's CloudNativePG objects: Cluster, Database, ImageCatalog and ScheduledBackup."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from ..engine.errors import SettingsError
from ..engine.inputs import InputMap, accepts_inputs, derive, is_plain
from ..kubernetes.cluster import Cluster
from ..kubernetes.placement import HOSTNAME, ZONE, off_nodes
from ..kubernetes.resources import Resources, amount, check_quantity, requirements
from ..monitoring.stores import instance_labels
from .backups import Backups, Bucket, Restore, format_utc

API_GROUP = "postgresql.cnpg.io"
SUPERUSER = "postgres"
SOURCE = "source"
"""The name of the external cluster from which a new database gets its data."""
KEY_ID = "access-key-id"
SECRET_KEY = "secret-access-key"

Spec = dict[str, Any]

_MIB = 2**20
_OLDEST_MAJOR = 17
"""The first version with a sort order that does not depend on the image's C library."""
_MAJOR = re.compile(r"[^:@]+:([0-9]{2})(?:[._@-].*)?")
_IDENTIFIER = re.compile(r"[a-z_][a-z0-9_]{0,62}")
_EXTENSION = re.compile(r"[a-z0-9_-]{1,63}")
_LOCALE = "C.UTF-8"
_LIVENESS = {
    "timeoutSeconds": 15,
    "failureThreshold": 6,
    "isolationCheck": {"enabled": True, "connectionTimeout": 5000, "requestTimeout": 5000},
}
"""With the operator's default timeout of 1 s, a primary on a busy node considers itself isolated and restarts. Longer
timeouts are safe: an isolated primary reaches no standby, so it confirms no commit.
"""
_READINESS = {"timeoutSeconds": 10, "failureThreshold": 6}
"""The operator replaces a primary that is not ready and does not report its status. By default, 30 s without CPU time
suffice for that. The pods of a failed node become unready without any probe, so that failover is not delayed.
"""
_SYNCHRONOUS = {"synchronous": {"method": "any", "number": 1, "dataDurability": "required", "failoverQuorum": True}}
"""A commit waits for one standby, and a standby is promoted only if it is sure to have every commit."""


@dataclass(frozen=True)
class ImportSource:
    """A server from which a new database copies its data and roles. Its superuser has the owner's password."""

    host: str


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class Database:
    """The checked arguments of a ``PostgreSQL``."""

    name: str
    namespace: pulumi.Input[str]
    cluster: Cluster
    database: pulumi.Input[str]
    owner: pulumi.Input[str]
    instances: int
    storage: pulumi.Input[str]
    resources: Resources
    parameters: InputMap[str | int]
    extensions: Sequence[pulumi.Input[str]]
    backups: Backups | None
    source: Restore | ImportSource | None

    def __post_init__(self) -> None:
        if not isinstance(self.instances, int) or self.instances < 1 or self.instances == 2:
            raise SettingsError(
                f"instances must be 1, or 3 or more (got {self.instances!r}): with 2, losing either stops all writes."
            )
        check_quantity("storage", self.storage)
        for argument, value in vars(self.resources).items():
            check_quantity(f"resources.{argument}", value)
        for argument in ("database", "owner"):
            if is_plain(value := getattr(self, argument)) and not _IDENTIFIER.fullmatch(value):
                raise SettingsError(f"{argument} must be at most 63 lowercase letters, digits and _ (got {value!r}).")
        self._check_extensions()
        if is_plain(image := self.cluster.images.postgres_cluster) and major_version(image) < _OLDEST_MAJOR:
            raise SettingsError(f"The image of PostgreSQL must be version {_OLDEST_MAJOR} or later (got {image!r}).")
        if len({bucket.role_arn for bucket in self.buckets.values() if is_plain(bucket.role_arn)} - {""}) > 1:
            raise SettingsError("backups and restore need the same role_arn: the pods have one ServiceAccount.")
        if self.backups and isinstance(self.source, Restore):
            written = self.backups.bucket
            read = self.source.bucket
            location = _backup_location(written, self.name)
            if is_plain(location) and location == _backup_location(read, self.source.name or self.name):
                raise SettingsError(
                    f"backups would be written to {written.url}, from which restore reads. Give the new database a "
                    "path of its own."
                )

    def _check_extensions(self) -> None:
        for name in filter(is_plain, self.extensions):
            if not isinstance(name, str) or not _EXTENSION.fullmatch(name):
                raise SettingsError(f'Each of extensions must be a lowercase name such as "pg_trgm" (got {name!r}).')
        if self.extensions and self.database == SUPERUSER:
            raise SettingsError("extensions needs a database other than postgres, which CloudNativePG reserves.")

    @property
    def has_standbys(self) -> bool:
        return self.instances > 1

    @property
    def buckets(self) -> dict[str, Bucket]:
        """The buckets, keyed by the name of the Secret for their access keys."""
        uses = {"backups": self.backups, "restore": self.source if isinstance(self.source, Restore) else None}
        return {f"{self.name}-{purpose}": use.bucket for purpose, use in uses.items() if use}

    @property
    def secret_name(self) -> str:
        return f"{self.name}-owner"


def _backup_location(bucket: Bucket, name: pulumi.Input[str]) -> tuple[object, ...]:
    return tuple(part.rstrip("/") if isinstance(part, str) else part for part in (bucket.endpoint, bucket.url, name))


def major_version(image: str) -> int:
    """Returns the major version in the image's tag, or the oldest supported version if the tag has none."""
    return major_version_from_tag(image) or _OLDEST_MAJOR


def major_version_from_tag(image: str) -> int | None:
    found = _MAJOR.fullmatch(image.rpartition("/")[2])
    return int(found[1]) if found else None


def build_catalog_spec(database: Database) -> Spec:
    """Returns an ImageCatalog's spec. With a catalog, the operator accepts any tag, or only a digest."""
    image = database.cluster.images.postgres_cluster
    return {"images": [{"major": derive(major_version, image), "image": image}]}


def build_schedule_spec(name: str, backups: Backups) -> Spec:
    """Returns a ScheduledBackup's spec. The operator's cron format begins with a field for seconds."""
    return {
        "cluster": {"name": name},
        "schedule": derive(lambda schedule: " ".join(("0", *schedule.split())), backups.schedule),
        "immediate": True,
        "backupOwnerReference": "cluster",
    }


def build_extensions_spec(database: Database) -> Spec:
    """Returns the spec of a Database object that adopts the existing database. Deleting it drops nothing."""
    return {
        "cluster": {"name": database.name},
        "name": database.database,
        "owner": database.owner,
        "databaseReclaimPolicy": "retain",
        "extensions": [{"name": name, "ensure": "present"} for name in dict.fromkeys(database.extensions)],
    }


def build_cluster_spec(database: Database) -> Spec:
    cluster = database.cluster
    catalog = {"apiGroup": API_GROUP, "kind": "ImageCatalog", "name": database.name}
    superuser = {"enableSuperuserAccess": True, "superuserSecret": {"name": database.secret_name}}
    storage_class = {"storageClass": cluster.storage_class} if cluster.storage_class else {}
    return {
        "instances": database.instances,
        "imageCatalogRef": {**catalog, "major": derive(major_version, cluster.images.postgres_cluster)},
        "imagePullPolicy": cluster.images.pull_policy,
        "storage": {"size": database.storage, **storage_class},
        "resources": requirements(database.resources),
        "postgresql": {
            "parameters": derive(
                _build_postgres_parameters, vars(database.resources), database.storage, database.parameters
            ),
            **(_SYNCHRONOUS if database.has_standbys else {}),
        },
        # An update switches over to an updated standby, which is faster than restarting the primary.
        "primaryUpdateMethod": "switchover",
        # Pools never close their connections, so waiting for clients to leave would only prolong an outage.
        "smartShutdownTimeout": 0,
        # How long a primary may try to archive its WAL during a switchover. The standbys already have that WAL.
        "switchoverDelay": 60,
        # The same when the pod is evicted. The default of 30 minutes outlasts the 15 that EKS allows for a drain.
        "stopDelay": 180,
        # The operator's budgets never release a primary while all standbys are on cordoned nodes, as they are during
        # an update of an EKS node group. The component declares one budget for all instances instead.
        "enablePDB": False,
        "probes": {"liveness": _LIVENESS, "readiness": _READINESS},
        **(superuser if database.owner == SUPERUSER else {}),
        **_build_placement_spec(database),
        **_build_bootstrap_spec(database),
        **_build_backup_spec(database),
        **_bucket_access_spec(database),
    }


def _build_postgres_parameters(
    resources: Mapping[str, str], storage: str, given: Mapping[str, object]
) -> dict[str, str]:
    cache = min(amount(resources["memory_limit"]) / 4, amount(resources["memory_request"]))
    defaults = {
        # The operator refuses more than the memory request.
        "shared_buffers": f"{int(cache / _MIB)}MB",
        # Without a limit, the WAL that is retained for an absent standby would fill the primary's volume.
        "max_slot_wal_keep_size": f"{int(amount(storage) / 4 / _MIB)}MB",
        # Otherwise, the statement of a stopped pod keeps running, and keeps its locks.
        "client_connection_check_interval": "2s",
    }
    return {key: str(value) for key, value in {**defaults, **given}.items()}


def _build_placement_spec(database: Database) -> Spec:
    avoided = off_nodes(database.cluster.node_domain)
    return {
        "priorityClassName": database.cluster.priority_class or None,
        "affinity": {
            "podAntiAffinityType": "required",
            "topologyKey": HOSTNAME,
            **({"nodeAffinity": avoided.node_affinity} if avoided else {}),
        },
        "topologySpreadConstraints": [
            {
                "maxSkew": 1,
                "topologyKey": ZONE,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": instance_labels(database.name)},
            }
        ],
    }


def _build_bootstrap_spec(database: Database) -> Spec:
    """Returns the bootstrap settings. The operator reads them only when it creates the first instance."""
    owned = {"database": database.database, "owner": database.owner, "secret": {"name": database.secret_name}}
    locale = {"localeProvider": "builtin", "builtinLocale": _LOCALE, "localeCollate": _LOCALE, "localeCType": _LOCALE}
    initdb = {**owned, **locale, "encoding": "UTF8", "dataChecksums": True}
    match database.source:
        case Restore(bucket=bucket, name=name, time=time):
            target = {"recoveryTarget": {"targetTime": derive(format_utc, "time", time)}} if time else {}
            store = {**_object_store_spec(bucket, f"{database.name}-restore"), "serverName": name or database.name}
            return {
                "bootstrap": {"recovery": {**owned, "source": SOURCE, **target}},
                "externalClusters": [{"name": SOURCE, "barmanObjectStore": store}],
            }
        case ImportSource(host):
            # A monolith import keeps owners and grants. A microservice import would revoke the owner's superuser role.
            import_spec = {"type": "monolith", "databases": [database.database], "roles": ["*"]}
            server = {
                "connectionParameters": {"host": host, "user": SUPERUSER, "dbname": "postgres"},
                "password": {"name": database.secret_name, "key": "password"},
            }
            return {
                "bootstrap": {"initdb": {**initdb, "import": {**import_spec, "source": {"externalCluster": SOURCE}}}},
                "externalClusters": [{"name": SOURCE, **server}],
            }
        case _:
            return {"bootstrap": {"initdb": initdb}}


def _build_backup_spec(database: Database) -> Spec:
    if database.backups is None:
        return {}
    compressed = {"wal": {"compression": "gzip"}, "data": {"compression": "gzip", "immediateCheckpoint": True}}
    return {
        "backup": {
            "barmanObjectStore": {
                **_object_store_spec(database.backups.bucket, f"{database.name}-backups"),
                **compressed,
            },
            "retentionPolicy": derive("{}d".format, database.backups.retention_days),
            # A standby's backup counts as done before the archive has the log that a restore needs.
            "target": "primary",
        }
    }


def _object_store_spec(bucket: Bucket, secret: str) -> Spec:
    keys = {"accessKeyId": {"name": secret, "key": KEY_ID}, "secretAccessKey": {"name": secret, "key": SECRET_KEY}}
    return {
        "destinationPath": bucket.url,
        **({"endpointURL": bucket.endpoint} if bucket.endpoint else {}),
        "s3Credentials": keys if bucket.has_keys else {"inheritFromIAMRole": True},
    }


def _bucket_access_spec(database: Database) -> Spec:
    spec: Spec = {}
    env: dict[str, str] = {}
    for bucket in database.buckets.values():
        if bucket.role_arn:
            annotations = {"eks.amazonaws.com/role-arn": bucket.role_arn}
            spec["serviceAccountTemplate"] = {"metadata": {"annotations": annotations}}
        if bucket.endpoint:
            # Some S3 services do not support the checksums that the AWS client adds by default.
            names = ("AWS_REQUEST_CHECKSUM_CALCULATION", "AWS_RESPONSE_CHECKSUM_VALIDATION")
            env |= dict.fromkeys(names, "when_required")
        if bucket.pod_identity:
            # Never fall back to the node's role. This variable also makes the operator replace pods without
            # credentials.
            env["AWS_EC2_METADATA_DISABLED"] = "true"
    return spec | ({"env": [{"name": name, "value": value} for name, value in env.items()]} if env else {})


def get_restore_source(spec: Mapping[str, Any]) -> tuple[object, ...] | None:
    """Returns the values that identify a Cluster's restore, or None if it was not restored from a backup."""
    if "recovery" not in spec["bootstrap"]:
        return None
    store = spec["externalClusters"][0]["barmanObjectStore"]
    return store["destinationPath"], store["serverName"], spec["bootstrap"]["recovery"].get("recoveryTarget")
