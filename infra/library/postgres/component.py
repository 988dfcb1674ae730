"""``PostgreSQL``: one instance, or a primary and its standbys, run by CloudNativePG.

An update does not wait while CloudNativePG restarts the instances. Meanwhile, ``eco2 doctor`` can fail.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.checks import as_tuple, check_name
from ..engine.errors import SettingsError
from ..engine.inputs import InputMap, accepts_inputs, derive, validated
from ..engine.renames import choose_object_name
from ..kubernetes import priority
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.children import when_ready
from ..kubernetes.cluster import Cluster
from ..kubernetes.conditions import TIMEOUTS
from ..kubernetes.credentials import secret
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.flows import Flow, Namespace, Pods
from ..kubernetes.hooks import create_before_update_hook
from ..kubernetes.labels import labels, metadata_of
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.network import Network, NetworkArgs
from ..kubernetes.passwords import persistent_password
from ..kubernetes.production import warn_about_missing_backups, warn_if_unmonitored
from ..kubernetes.providers import has_operators, install_once
from ..kubernetes.resources import Resources
from ..monitoring.stores import POSTGRES_METRICS_PORT, instance_labels, monitor_postgres
from ..settings.cluster import cluster_from_config
from ..stores.connections import Store
from . import flows, updates
from .backups import Backups, Restore
from .operator import check_failover_is_safe, get_operator_manifest, install_operator
from .spec import (
    API_GROUP,
    KEY_ID,
    SECRET_KEY,
    Database,
    ImportSource,
    Spec,
    build_catalog_spec,
    build_cluster_spec,
    build_extensions_spec,
    build_schedule_spec,
)

_TYPE = "eco2:postgres:PostgreSQL"
_COMPONENT = "postgres"
_RESOURCES = Resources(cpu_request="200m", cpu_limit="1", memory_request="1Gi", memory_limit="1Gi")
_LONGEST_NAME = 50
"""The operator's own limit."""
_EXTENSION_TIMEOUTS = pulumi.CustomTimeouts(create="3m", update="3m")
_COPY_TIMEOUTS = pulumi.CustomTimeouts(create="2h", update="2h", delete="10m")
"""The timeouts for a database that is restored or imported."""


class PostgreSQL(Store):
    """Runs PostgreSQL with CloudNativePG, in a namespace that denies other traffic.

    In ``uses``, it provides the URL ``postgresql://{user}:{password}@{host}:{port}/{database}``. See
    docs/explanation/failover.md for the guarantees with standbys.
    """

    name: str
    """The CloudNativePG Cluster's name."""
    namespace: pulumi.Input[str]
    """The instances' namespace."""
    host: pulumi.Input[str]
    """The primary's hostname within the cluster."""
    port: int = flows.PORT
    """PostgreSQL's port."""
    pods: Pods
    """The instances, as the server of a ``Flow``."""
    password: pulumi.Output[str]
    """The owner's password."""
    url: pulumi.Output[str]
    """The connection URL."""
    service_name: pulumi.Output[str]
    """The Service behind ``host``."""
    secret_name: pulumi.Output[str]
    """The Secret with the owner's ``username`` and ``password``."""
    service_account: pulumi.Output[str]
    """The instances' ServiceAccount. It is known before they start."""
    url_template = "postgresql://{user}:{password}@{host}:{port}/{database}"

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        password: pulumi.Input[str] | None = None,
        cluster: Cluster | None = None,
        namespace: pulumi.Input[str] = "",
        database: pulumi.Input[str] = "app",
        owner: pulumi.Input[str] = "app",
        clients: Sequence[pulumi.Input[str]] = (),
        instances: int = 3,
        storage: pulumi.Input[str] = "10Gi",
        resources: Resources = _RESOURCES,
        parameters: InputMap[str | int] | None = None,
        backups: Backups | None = None,
        restore: Restore | None = None,
        install_operator: bool = True,
        operator_namespace: pulumi.Input[str] = flows.OPERATOR_NAMESPACE,
        create_namespaces: bool = True,
        extensions: Sequence[pulumi.Input[str]] = (),
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The CloudNativePG Cluster's name.
            password: The owner's password. ``None`` generates one.
            cluster: Defaults to the stack's settings.
            namespace: Defaults to ``name``.
            database: The database to create.
            owner: The role that owns it. The superuser can log in remotely only if this is ``postgres``.
            clients: The namespaces that may connect, besides the apps that use it.
            instances: 1, or at least 3 for a primary with standbys. If you raise it from 1, commits wait until a
                standby has copied the database.
            storage: Each instance's volume.
            resources: The CPU and memory of each instance.
            parameters: PostgreSQL settings, such as ``{"max_connections": 200}``.
            backups: Scheduled backups to an S3 bucket.
            restore: The backups to start from.
            install_operator: Installs CloudNativePG. It stays when the database is removed.
            operator_namespace: The operator's namespace, if ``install_operator`` is ``False``.
            create_namespaces: If ``False``, the instances' and the operator's namespaces must exist and allow the
                traffic.
            extensions: Extensions to create, each after those that it requires. Removing one does not drop it. They
                need CloudNativePG 1.26, and must be in the image, which by default lacks PostGIS.
        """
        cluster = cluster or cluster_from_config()
        resource_name = name
        name = choose_object_name(_TYPE, name, opts)
        self.name, self.namespace, clients, operator_namespace = validated(
            _check_names, name, namespace or name, clients, operator_namespace
        )
        _check_operator(cluster, install_operator, operator_namespace)
        warn_if_unmonitored(cluster)
        if backups is None:
            warn_about_missing_backups(cluster, name)
        self.host = derive("{}-rw.{}.svc".format, name, self.namespace)
        self.pods = flows.instance_pods(name, self.namespace)
        self.template_fields = {"host": self.host, "port": str(self.port), "user": owner, "database": database}
        self.server_ports = {self.pods: self.port}
        self.has_policies = create_namespaces
        self._own_class = priority.priority_class_to_create(cluster, self.namespace) if create_namespaces else ""
        self._database = Database(
            name=name,
            namespace=self.namespace,
            cluster=priority.with_default_priority_class(cluster, self._own_class),
            database=database,
            owner=owner,
            instances=instances,
            storage=storage,
            resources=resources,
            parameters=parameters or {},
            extensions=as_tuple("extensions", extensions),
            backups=backups,
            source=restore or self.import_source(),
        )
        super().__init__(_TYPE, resource_name, *with_fixed_location(opts, host=self.host))
        closed = [self._isolate_namespaces(clients, install_operator, operator_namespace)] if create_namespaces else []
        installed = self._install_operator(closed) if install_operator else []
        self.password = self._generate_password(closed) if password is None else pulumi.Output.secret(password)
        self._declare_database([*closed, *installed], self._declare_secrets(closed))
        monitor_postgres(
            name,
            namespace=self.namespace,
            instances=instances,
            backup_max_age_hours=backups.max_age_hours if backups else 0,
            cluster=cluster,
            opts=self._child_options(closed),
        )
        self._export_outputs()

    def _export_outputs(self) -> None:
        self.url = when_ready(self, self.as_env_variable().value())
        self.service_name = when_ready(self, f"{self.name}-rw")
        self.secret_name = when_ready(self, self._database.secret_name)
        self.service_account = pulumi.Output.from_input(self.name)
        self.register_outputs({"host": self.host})

    def _install_operator(self, needed: Sequence[pulumi.Resource]) -> list[pulumi.Resource]:
        cluster = self._database.cluster
        if self._database.has_standbys:
            check_failover_is_safe(cluster, self)
        install = partial(install_operator, cluster, self, needed)
        return install_once(self, flows.OPERATOR_NAMESPACE, cluster.operators.postgres_sha256, install)

    def import_source(self) -> ImportSource | None:
        """Internal: returns the server from which a subclass imports its data."""
        return None

    def declare_prerequisites(self, operator: Sequence[pulumi.Resource]) -> Sequence[pulumi.Resource]:
        """Internal: lets a subclass declare resources after the operator and before the first instance."""
        return ()

    def _isolate_namespaces(
        self, clients: Sequence[pulumi.Input[str]], own_operator: bool, operator_namespace: pulumi.Input[str]
    ) -> pulumi.Resource:
        cluster = self._database.cluster
        is_installer = own_operator and not has_operators(self, flows.OPERATOR_NAMESPACE)
        names = tuple(dict.fromkeys((self.namespace, *([operator_namespace] if is_installer else []))))
        args = NamespacesArgs(
            protect=cluster.protect_data, names=names, home=self.namespace, priority_class=self._own_class
        )
        spaces = Namespaces(self.name, args, self._child_options([]))
        rows = tuple(self._flows(clients, own_operator, operator_namespace))
        network = NetworkArgs(flows=rows, dns=cluster.dns, names=names, home=self.namespace)
        return Network(self.name, network, self._child_options([spaces]))

    def _flows(
        self, clients: Sequence[pulumi.Input[str]], own_operator: bool, operator_namespace: pulumi.Input[str]
    ) -> Iterator[Flow]:
        cluster = self._database.cluster
        operator = flows.OPERATOR if own_operator else Namespace(operator_namespace)
        yield from flows.list_instance_flows(cluster, self.pods, operator, self._database.buckets.values())
        yield from (Flow(Namespace(client), self.pods, (self.port,)) for client in clients)
        if own_operator:
            yield from flows.list_operator_flows(cluster)
        if cluster.prometheus_namespace:
            yield Flow(Namespace(cluster.prometheus_namespace), self.pods, (POSTGRES_METRICS_PORT,))

    def _generate_password(self, needed: Sequence[pulumi.Resource]) -> pulumi.Output[str]:
        name = f"{self.name}-password"
        metadata = metadata_of(name, self.namespace, self.name, _COMPONENT)
        return persistent_password(
            name, metadata, self._child_options(needed), protect=self._database.cluster.protect_data
        )

    def _declare_secrets(self, needed: Sequence[pulumi.Resource]) -> list[pulumi.Resource]:
        database = self._database
        contents: dict[str, Mapping[str, pulumi.Input[str]]] = {
            name: {KEY_ID: bucket.access_key_id, SECRET_KEY: bucket.secret_access_key}
            for name, bucket in database.buckets.items()
            if bucket.has_keys
        }
        contents[database.secret_name] = {"username": database.owner, "password": self.password}
        # This label makes the operator reload the Secret when it changes.
        watched = {**labels(self.name, _COMPONENT), "cnpg.io/reload": "true"}
        return [
            secret(
                name,
                ObjectMetaArgs(name=name, namespace=self.namespace, labels=watched),
                values,
                self._child_options(needed),
            )
            for name, values in contents.items()
        ]

    def _declare_database(self, operator: Sequence[pulumi.Resource], secrets: Sequence[pulumi.Resource]) -> None:
        database = self._database
        checked = self._child_options(operator)
        checked.hooks = create_before_update_hook("eco2-postgres-version", updates.check_catalog)
        catalog = self._declare_object("ImageCatalog", build_catalog_spec(database), checked)
        opts = pulumi.ResourceOptions(
            parent=self,
            depends_on=[catalog, *secrets, *self.declare_prerequisites(operator)],
            protect=database.cluster.protect_data or None,
            custom_timeouts=_COPY_TIMEOUTS if database.source else TIMEOUTS,
            hooks=create_before_update_hook("eco2-postgres", updates.check_cluster),
        )
        cluster_resource = self._declare_object(
            "Cluster", build_cluster_spec(database), opts, {"pulumi.com/waitFor": _ready_conditions(database)}
        )
        self.databases = [cluster_resource]
        if database.has_standbys:
            # The operator would delete a budget that has the Cluster's own name.
            budget = f"{self.name}-instances"
            metadata = metadata_of(budget, self.namespace, self.name, _COMPONENT)
            one_at_a_time(budget, metadata, instance_labels(database.name), self._child_options([catalog]), quorum=True)
        if database.extensions:
            self._declare_extensions(cluster_resource)
        if database.backups:
            self._declare_object(
                "ScheduledBackup",
                build_schedule_spec(self.name, database.backups),
                self._child_options([cluster_resource]),
            )

    def _declare_extensions(self, cluster_resource: pulumi.Resource) -> None:
        opts = self._child_options([cluster_resource])
        opts.custom_timeouts = _EXTENSION_TIMEOUTS
        applied = {"pulumi.com/waitFor": "jsonpath={.status.applied}=true"}
        self._declare_object("Database", build_extensions_spec(self._database), opts, applied)

    def _declare_object(
        self, kind: str, spec: Spec, opts: pulumi.ResourceOptions, annotations: Mapping[str, str] | None = None
    ) -> CustomResource:
        metadata = metadata_of(self.name, self.namespace, self.name, _COMPONENT, annotations)
        return CustomResource(self.name, f"{API_GROUP}/v1", kind, spec=spec, metadata=metadata, opts=opts)

    def _child_options(self, needed: Sequence[pulumi.Resource]) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


def _ready_conditions(database: Database) -> str:
    """Returns the conditions that Pulumi waits for.

    Waiting for archiving fails the update if the path already has another database's backups. An import does not wait
    for it, because that would prolong its clients' outage.
    """
    if database.backups and not isinstance(database.source, ImportSource):
        return json.dumps(["condition=Ready", "condition=ContinuousArchiving"])
    return "condition=Ready"


def _check_names(name: str, namespace: object, clients: Sequence[str], operator_namespace: object) -> None:
    check_name("The database's name", name, _LONGEST_NAME)
    check_name("namespace", namespace)
    for client in as_tuple("clients", clients):
        check_name("Each of clients", client)
    check_name("operator_namespace", operator_namespace)


def _check_operator(cluster: Cluster, is_installed_here: bool, namespace: pulumi.Input[str]) -> None:
    if not is_installed_here:
        return
    if namespace != flows.OPERATOR_NAMESPACE:
        raise SettingsError(
            "operator_namespace needs install_operator=False: the manifest installs the operator in "
            f"{flows.OPERATOR_NAMESPACE}."
        )
    get_operator_manifest(cluster).verified()
