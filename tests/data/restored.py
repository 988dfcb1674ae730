"""A stack with only a database, which is restored from the backups named in Eco²'s settings."""

from eco2 import PostgreSQL, Resources, cluster_from_config

from infra.config import settings

config = settings.load()
PostgreSQL(
    "postgres-ha",
    namespace="restored",
    cluster=cluster_from_config(),
    password=config.postgres.password,
    database="character",
    owner="postgres",
    resources=Resources(cpu_request="50m", cpu_limit="1", memory_request="256Mi", memory_limit="1Gi"),
    restore=config.backups.requested_restore(),
    install_operator=False,
)
