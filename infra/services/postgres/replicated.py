"""PostgreSQL with highAvailability: the library's component behind the Service that the single server had."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import pulumi
from pulumi_kubernetes.core import v1 as core

from ...config.settings import Settings
from ...library.kubernetes.flows import Flow, Namespace, pods_of
from ...library.kubernetes.hooks import create_before_update_hook
from ...library.kubernetes.labels import metadata_of
from ...library.postgres import flows
from ...library.postgres.backups import Backups
from ...library.postgres.component import PostgreSQL
from ...library.postgres.operator import get_operator_manifest
from ...library.postgres.spec import ImportSource
from ...library.stores.store import declare_service, declare_store_workload
from ..namespaces import POSTGRES as NAMESPACE
from . import guards, move
from .postgres_config import DATABASE, LOGICAL_LOG, PORT, USER, tuning_parameters
from .server import COMPONENT, Postgres, PostgresArgs, server

INSTANCES = flows.instance_pods(move.CLUSTER, NAMESPACE)
SINGLE = pods_of(NAMESPACE, COMPONENT, COMPONENT)


def operator_namespaces(config: Settings) -> list[str]:
    return [flows.OPERATOR_NAMESPACE] if config.installs_postgres_operator else []


def verify_manifest(config: Settings) -> None:
    if config.installs_postgres_operator:
        get_operator_manifest(config.cluster).verified()


def runs_single_server(config: Settings) -> bool:
    """Returns whether the stack runs the single server, which stays during a move to the replicated instances."""
    return config.has_own_postgres and (config.move.is_forward or not config.availability.high)


def list_network_flows(config: Settings, aws_url: pulumi.Input[str]) -> Iterator[Flow]:
    """Yields the connections of the replicated instances and their operator, and those of a move."""
    if config.has_replicated_postgres:
        yield from _list_database_flows(config, aws_url)
    if config.move.direction and config.has_own_postgres:
        yield Flow(move.PODS, SINGLE, (PORT,))
        if config.move.is_forward:
            yield Flow(move.PODS, INSTANCES, (PORT,))
            yield Flow(INSTANCES, SINGLE, (PORT,))


def _list_database_flows(config: Settings, aws_url: pulumi.Input[str]) -> Iterator[Flow]:
    cluster = config.cluster
    settings = config.postgres_operator
    buckets = [
        use.bucket for use in (config.backups.scheduled_backups(aws_url), config.backups.requested_restore()) if use
    ]
    operator = flows.OPERATOR if settings.is_own else Namespace(settings.namespace)
    yield from flows.list_instance_flows(cluster, INSTANCES, operator, buckets)
    if settings.is_own:
        yield from flows.list_operator_flows(cluster)


class PostgresStore(Postgres):
    """The single or replicated database, depending on the settings. Its hostname is the same in both cases."""

    def __init__(
        self, name: str, args: PostgresArgs, config: Settings, opts: pulumi.ResourceOptions, aws_url: pulumi.Input[str]
    ) -> None:
        self._config = config
        self._backups = config.backups.scheduled_backups(aws_url)
        super().__init__(name, args, opts)

    def _serve(self, name: str, args: PostgresArgs) -> None:
        config = self._config
        if config.move.is_forward:
            # Unprotected, so that the next update can delete it. Its volume is kept.
            single = declare_store_workload(
                name, replace(args, storage=replace(args.storage, protect_data=False)), server(args), self
            )
            closed = move.declare_step_job(
                "close", config, self, [_declare_instances(config, self._backups, self, [], single)]
            )
            _declare_client_service(name, pulumi.ResourceOptions(parent=self, depends_on=[closed]))
        elif config.availability.high:
            guarded = pulumi.ResourceOptions(
                parent=self, hooks=create_before_update_hook("store-service", guards.check_service)
            )
            _declare_instances(config, self._backups, self, [_declare_client_service(name, guarded)])
        elif config.move.is_back:
            single = declare_store_workload(name, args, server(args), self)
            declare_service(name, args, server(args), self, move.declare_step_job("reopen", config, self, [single]))
        else:
            super()._serve(name, args)


class _ImportedPostgreSQL(PostgreSQL):
    """Imports the single server's data. That server accepts writes until the operator is installed."""

    def __init__(self, name: str, config: Settings, single: pulumi.Resource, **arguments: Any) -> None:
        self._config = config
        self._single = single
        super().__init__(name, **arguments)

    def import_source(self) -> ImportSource:
        return ImportSource(move.SINGLE_HOST)

    def declare_prerequisites(self, operator: Sequence[pulumi.Resource]) -> Sequence[pulumi.Resource]:
        return [move.declare_step_job("freeze", self._config, self, [self._single, *operator])]


def _declare_instances(
    config: Settings,
    backups: Backups | None,
    parent: pulumi.Resource,
    needed: Sequence[pulumi.Resource],
    single: pulumi.Resource | None = None,
) -> PostgreSQL:
    settings = config.postgres
    make = partial(_ImportedPostgreSQL, config=config, single=single) if single else PostgreSQL
    return make(
        move.CLUSTER,
        password=settings.password,
        cluster=config.cluster,
        namespace=NAMESPACE,
        database=DATABASE,
        owner=USER,
        storage=settings.storage,
        resources=settings.resources,
        # The library fits the cache to the memory request. The WAL limit also bounds a former primary's slot.
        parameters={
            key: value
            for key, value in {**tuning_parameters(settings), **LOGICAL_LOG}.items()
            if key != "shared_buffers"
        },
        backups=backups,
        restore=config.backups.requested_restore(),
        install_operator=config.postgres_operator.is_own,
        operator_namespace=config.postgres_operator.namespace,
        create_namespaces=False,
        opts=pulumi.ResourceOptions(parent=parent, depends_on=list(needed)),
    )


def _declare_client_service(name: str, opts: pulumi.ResourceOptions) -> core.Service:
    """Declares the clients' Service, which may exist before any primary. The operator labels each new primary."""
    primary = {**dict(INSTANCES.labels), "cnpg.io/instanceRole": "primary"}
    port = core.ServicePortArgs(name=COMPONENT, port=PORT, target_port=PORT)
    metadata = metadata_of(name, NAMESPACE, name, COMPONENT, {"pulumi.com/skipAwait": "true"})
    return core.Service(name, metadata=metadata, spec=core.ServiceSpecArgs(selector=primary, ports=[port]), opts=opts)
