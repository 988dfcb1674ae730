"""``CeleryApp``: deploys a Celery app from an image, with its queues, users and Kubernetes resources."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.checks import check_labels, check_name
from ..engine.data_resources import GENERATED_SECRET
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, InputMap, accepts_inputs, derive, is_plain, merge_maps, validated
from ..engine.renames import choose_object_name
from ..kubernetes import volumes as volume_checks
from ..kubernetes.autoscaling import COUNTER_TAGS, Scaled, by_cpu, by_queue_length, queue_trigger
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.children import when_ready
from ..kubernetes.conditions import SKIP_AWAIT
from ..kubernetes.credentials import fingerprint, secret
from ..kubernetes.flows import Namespace, Pods
from ..kubernetes.job import Job, find_rolled_back_image
from ..kubernetes.labels import metadata_of, selector
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.passwords import persistent_password
from ..kubernetes.providers import on_cluster_of
from ..kubernetes.volumes import volume_claim
from ..kubernetes.workload import Workload
from ..monitoring.celery import watch_app
from ..rabbitmq.component import RabbitMQ
from ..rabbitmq.dead_letters import dead_letter_queue
from ..rabbitmq.definitions import Rights, any_of
from ..rabbitmq.topology import Topology, TopologyArgs
from ..rabbitmq.users import User, UserArgs
from ..stores.connections import Store, Variable
from . import checks, pods, processes, routes
from .arguments import Beat, Egress, Migration, Pod, RedisResults, ResultsFromSecret, Scale, SharedVolume, Worker
from .hook import launcher_mount
from .network import AppNetwork, redis_pods
from .plan import MAX_PART_LENGTH, AppPlan
from .results import ResultBackend, declare_redis_backend
from .vhost import UNROUTED, build_celery_settings, build_vhost_definitions, publisher_permissions, worker_permissions
from .web import Flower, Web

_TYPE = "eco2:celery:CeleryApp"
_ANY_POD = Pod()
_WEB_CPU_PERCENT = 70
_GENERATED_LENGTH = 64
"""Django's checks ask for a secret key of 50 characters."""


@dataclass(frozen=True, kw_only=True)
class Publisher:
    """What ``CeleryApp.publisher`` returns."""

    secret_name: str
    """The Secret to list in ``envFrom``. It has ``CELERY_BROKER_URL``, ``ECO2_CELERY_SETTINGS`` and, with
    ``RedisResults``, ``CELERY_RESULT_BACKEND``.
    """
    fingerprint: pulumi.Output[str]
    """Set this as a pod annotation, so that a changed Secret replaces your pods."""
    needs: Sequence[pulumi.Resource]
    """The ``depends_on`` of your pods."""
    env: Sequence[core.EnvVarArgs]
    """Add these to your container."""
    volumes: Sequence[core.VolumeArgs]
    """Add these to your pod."""
    volume_mounts: Sequence[core.VolumeMountArgs]
    """Add these to your container."""


class CeleryApp(pulumi.ComponentResource):
    """Deploys a Celery app from its image, with a namespace, a vhost, queues and a RabbitMQ user for each process.

    See docs/how-to/celery.md for the steps, and docs/reference/celery.md for the guarantees.
    """

    name: str
    """The app's name."""
    namespace: pulumi.Input[str]
    """The pods' namespace."""
    vhost: pulumi.Input[str]
    """The app's vhost."""
    queues: Sequence[str]
    """The workers' queues."""
    namespaces: Sequence[pulumi.Resource]
    """The ``depends_on`` of a resource that the pods need, such as a Secret. Depending on the whole app would deadlock.
    """
    service_name: pulumi.Output[str] | None = None
    """The Service of ``web``, on port 80."""
    url: pulumi.Output[str] | None = None
    """The public URL of ``web``, or else that of its Service."""
    service_accounts: dict[str, pulumi.Output[str]]
    """The ServiceAccounts of ``worker-KEY``, ``beat``, ``migrate``, ``web`` and ``flower``. They are known before the
    pods start.
    """
    secret_names: dict[str, pulumi.Output[str]]
    """The Secret of each of these processes."""

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        broker: RabbitMQ,
        image: pulumi.Input[str],
        app: pulumi.Input[str],
        workers: Mapping[str, Worker] | None = None,
        beat: Beat | None = None,
        results: RedisResults | ResultsFromSecret | None = None,
        env: InputMap[str] | None = None,
        secret_env: InputMap[str] | None = None,
        env_from_secrets: InputList[str] = (),
        env_from_config_maps: InputList[str] = (),
        egress: Sequence[Egress] = (),
        pod: Pod = _ANY_POD,
        namespace: pulumi.Input[str] = "",
        create_namespace: bool = True,
        alert_backlog: pulumi.Input[int] = 1000,
        web: Web | None = None,
        migrate: Sequence[pulumi.Input[str]] | Migration | None = None,
        flower: Flower | None = None,
        uses: Mapping[str, Store | Variable] | None = None,
        generated_secrets: Sequence[str] = (),
        entrypoint: bool | Sequence[pulumi.Input[str]] = False,
        shared: SharedVolume | None = None,
        dead_letter_policy: Mapping[str, pulumi.Input[str | int]] | None = None,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The prefix of each object's name.
            broker: The app also uses this broker's ``cluster`` and, by default, its provider.
            image: The image, with a digest or a tag other than ``latest``.
            app: The value for ``celery --app``.
            workers: Each becomes the Deployment ``NAME-worker-KEY``. ``None`` means ``{"default": Worker()}``.
            beat: The scheduler of periodic tasks.
            results: The result backend. ``None`` keeps the app's own setting.
            env: Environment variables. They override those from Secrets and ConfigMaps.
            secret_env: Environment variables to store in a Secret.
            env_from_secrets: Existing Secrets whose keys become variables.
            env_from_config_maps: Existing ConfigMaps whose keys become variables.
            egress: Further destinations that the pods may connect to.
            pod: The settings of all pods.
            namespace: Defaults to ``name``. In any other namespace, the vhost is ``NAMESPACE.NAME``.
            create_namespace: If ``False``, only the app's own pods get NetworkPolicies.
            alert_backlog: The alert threshold for waiting tasks in a queue.
            web: The web process.
            migrate: A command that must succeed before new pods start.
            flower: A web UI for workers and tasks.
            uses: Maps variables to a ``PostgreSQL``, a ``Redis``, or the result of their ``format``. The app may
                connect to these stores.
            generated_secrets: Variables that each get 64 random hexadecimal digits, generated once.
            entrypoint: ``True`` passes every command to the image's ``ENTRYPOINT``. A list is prepended to every
                command instead.
            shared: A volume that all pods mount.
            dead_letter_policy: Overrides policy keys of the dead-letter queues, such as ``max-length-bytes`` or
                ``message-ttl``.
        """
        resource_name = name
        name = choose_object_name(_TYPE, name, opts)
        self._plan = plan = AppPlan(
            name=name,
            namespace=namespace or name,
            create_namespace=create_namespace,
            broker=broker,
            image=image,
            app=app,
            workers={"default": Worker()} if workers is None else workers,
            beat=beat,
            results=results,
            env=env or {},
            secret_env=secret_env or {},
            env_from_secrets=env_from_secrets,
            env_from_config_maps=env_from_config_maps,
            egress=egress,
            pod=pod,
            alert_backlog=alert_backlog,
            web=web,
            migration=migrate if migrate is None or isinstance(migrate, Migration) else Migration(migrate),
            flower=flower,
            uses=uses or {},
            generated_secrets=generated_secrets,
            entrypoint=entrypoint,
            shared=shared,
            dead_letter_policy=dead_letter_policy or {},
        )
        servers = [*([] if broker.is_on_any_cluster else [broker]), *plan.stores]
        opts = on_cluster_of(servers, resource_name, opts)
        super().__init__(
            _TYPE,
            resource_name,
            *with_fixed_location(opts, namespace=plan.namespace, vhost=plan.vhost),
        )
        self.name = name
        self.namespace = plan.namespace
        self.vhost = plan.vhost
        self.queues = plan.queues
        self._publishers: set[str] = set()
        self.service_accounts = {}
        self.secret_names = {}

        namespace_args = NamespacesArgs(
            names=[self.namespace],
            home=self.namespace,
            protect=plan.cluster.protect_data,
            priority_class=plan.priority_class_to_create,
            labels=plan.namespace_labels,
        )
        self.namespaces = [Namespaces(name, namespace_args, self._child_options())] if create_namespace else []
        self._network = AppNetwork(plan, self._child_options(*self.namespaces))
        self._topology = self._declare_vhost()
        self._results = self._store_results()
        self._secrets = self._common_secrets()
        launcher = self._declare_launcher(plan.launcher_name, self.namespace, self._child_options(*self.namespaces))
        self._needed = [*self._network.policies, launcher, *self._results.stores, *self._declare_shared()]
        self._migrated: list[pulumi.Resource] = []
        self._run_processes()
        watch_app(
            name,
            namespace=self.namespace,
            cluster=plan.cluster,
            broker=broker.reference,
            vhost=self.vhost,
            queues=self.queues,
            dead_letters=[dead_letter_queue(queue) for queue in (*self.queues, UNROUTED)],
            redis=redis_pods(plan),
            backlog=plan.alert_backlog,
            flower=selector(name, plan.flower_name) if flower else None,
            opts=self._child_options(*self.namespaces),
        )
        self.register_outputs({"namespace": self.namespace, "vhost": self.vhost})

    @accepts_inputs
    def publisher(
        self,
        name: str,
        *,
        namespace: pulumi.Input[str] = "",
        labels: Mapping[str, pulumi.Input[str]] | None = None,
        control: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> Publisher:
        """Lets another program's pods send tasks and read their results. They cannot consume tasks.

        Args:
            name: The publisher's name.
            namespace: The pods' existing namespace. It defaults to the app's, which denies their other traffic. If
                another namespace restricts egress, allow the broker and Redis there.
            labels: The pods' labels. ``None`` allows all pods of another namespace.
            control: Also allows inspecting and controlling workers, revoking tasks and receiving events.
        """
        self._reserve_publisher(name)
        is_comparable = not namespace or is_plain((namespace, self.namespace))
        checked, *_ = validated(
            self._check_publisher, namespace or self.namespace, self.namespace, name, labels, is_comparable
        )
        namespace = checked if namespace else self.namespace
        full_name = f"{self.name}-publisher-{name}"
        client = Pods(namespace, full_name, tuple(labels.items())) if labels else Namespace(namespace)
        policies = self._network.allow_publisher(full_name, client)
        user, values = self._declare_user(publisher_permissions(full_name, self.namespace, control=control))
        # The first workers declare the queues for delayed tasks.
        after = pulumi.ResourceOptions.merge(self._child_options(user, *policies, *self._running), opts)
        credentials = secret(full_name, metadata_of(full_name, namespace, self.name, full_name), values, after)
        hooked = launcher_mount(full_name)
        return Publisher(
            secret_name=full_name,
            fingerprint=fingerprint(*values.values(), *processes.launcher_files().values()),
            needs=[credentials, self._declare_launcher(full_name, namespace, after)],
            env=hooked.env,
            volumes=[hooked.volume],
            volume_mounts=hooked.mounts,
        )

    def _check_publisher(self, namespace: object, own: object, name: str, labels: object, is_comparable: bool) -> None:
        """``is_comparable`` is False if only an Output's value shows whether the namespace is the app's ``own``."""
        check_name("A publisher's namespace", namespace)
        check_labels("A publisher's labels", labels or {})
        if namespace == own and not labels:
            raise SettingsError(f"The publisher {name!r} needs its pods' labels, or a namespace other than the app's.")
        if namespace == own and self._plan.create_namespace and not is_comparable:
            raise SettingsError(f"The publisher {name!r} is in the app's own namespace: omit its argument namespace.")

    def _reserve_publisher(self, name: str) -> None:
        check_name("A publisher's name", name, MAX_PART_LENGTH)
        if name in self._publishers:
            raise SettingsError(f"The app {self.name} has a publisher {name!r} already.")
        self._publishers.add(name)
        checks.check_distinct_object_names(self._publishers)

    # The broker and the results.

    def _declare_vhost(self) -> Topology:
        args = TopologyArgs(
            namespace=self.namespace,
            cluster=self._plan.broker.reference,
            protect=self._plan.cluster.protect_data,
            definitions=build_vhost_definitions(self.vhost, self._plan.workers.values(), self._plan.dead_letter_policy),
        )
        return Topology(self.name, args, self._child_options(self._plan.broker, *self.namespaces))

    def _store_results(self) -> ResultBackend:
        plan = self._plan
        if not isinstance(plan.results, RedisResults):
            return ResultBackend()
        password = self._declare_password(plan.redis_name, protect=plan.cluster.protect_data)
        return declare_redis_backend(plan, plan.results, password, self._child_options(*self._network.policies))

    def _declare_user(self, rights: Rights, tags: Sequence[str] = ()) -> tuple[User, dict[str, pulumi.Input[str]]]:
        """Creates a RabbitMQ user. Returns it with the environment variables that make Celery log in as that user."""
        broker = self._plan.broker
        password = self._declare_password(rights.name)
        args = UserArgs(service=rights, cluster=broker.reference, vhost=self.vhost, password=password, tags=tags)
        user = User(rights.name, args, self._child_options(self._topology))
        scheme = derive(lambda pem: "amqps" if pem else "amqp", broker.ca_certificate)
        parts = (scheme, user.username, password, broker.host, broker.port, self.vhost)
        settings = derive(build_celery_settings, self.queues, broker.ca_certificate)
        return user, {
            "CELERY_BROKER_URL": derive("{}://{}:{}@{}:{}/{}".format, *parts),
            "ECO2_CELERY_SETTINGS": derive(
                lambda text, more: json.dumps(json.loads(text) | more), settings, self._results.settings
            ),
            **self._results.variables,
        }

    def _declare_password(self, owner: str, *, protect: bool = False) -> pulumi.Output[str]:
        name = f"{owner}-password"
        return persistent_password(
            name, self._plan.build_metadata(name), self._child_options(*self.namespaces), protect=protect
        )

    # The pods.

    def _common_secrets(self) -> pods.Variables:
        """Returns the secret variables that every process gets."""
        plan = self._plan
        values = {}
        for variable, name in plan.generated_names.items():
            metadata = metadata_of(name, self.namespace, self.name, GENERATED_SECRET)
            values[variable] = persistent_password(
                name,
                metadata,
                self._child_options(*self.namespaces),
                _GENERATED_LENGTH,
                protect=plan.cluster.protect_data,
            )
        of_stores = {name: variable.value() for name, variable in plan.store_variables.items()}
        return merge_maps(plan.secret_env, values, of_stores)

    def _declare_launcher(
        self, name: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions
    ) -> core.ConfigMap:
        metadata = metadata_of(name, namespace, self.name, name)
        return core.ConfigMap(name, metadata=metadata, data=processes.launcher_files(), opts=opts)

    def _declare_shared(self) -> list[pulumi.Resource]:
        plan = self._plan
        shared = self._plan.shared
        if shared is None:
            return []
        access = "ReadWriteMany" if shared.read_write_many else "ReadWriteOnce"
        return [self._declare_claim(plan.shared_name, shared.storage, shared.storage_class, access)]

    def _declare_claim(
        self, name: str, size: pulumi.Input[str], storage_class: pulumi.Input[str] = "", access: str = "ReadWriteOnce"
    ) -> pulumi.Resource:
        cluster = self._plan.cluster
        storage_class = storage_class or cluster.storage_class
        spec = volume_claim(cluster, size)
        spec.storage_class_name = storage_class or None
        spec.access_modes = [access]
        # Many StorageClasses provision a volume only after its pod has been scheduled.
        annotations = volume_checks.request_annotation(size, storage_class, access) | SKIP_AWAIT
        metadata = self._plan.build_metadata(name, annotations)
        opts = volume_checks.options_with_volume_checks(
            volume_checks.CLAIM, self._child_options(*self.namespaces), protect=cluster.protect_data
        )
        return core.PersistentVolumeClaim(name, opts, metadata=metadata, spec=spec)

    def _run_processes(self) -> None:
        """Updates workers before the processes that send tasks, because an old worker would not know a new task."""
        plan = self._plan
        if plan.migration:
            self._migrated = [self._declare_migration(plan.migration)]
        self._running = [self._run_workers(name, worker) for name, worker in plan.named_workers.items()]
        if plan.beat:
            self._run_beat(plan.beat)
        if plan.web:
            self._run_web(plan.web)
        if plan.flower:
            self._run_flower(plan.flower)

    def _declare_migration(self, migration: Migration) -> Job:
        name = self._plan.migration_name
        secrets, needed = self._declare_credentials(publisher_permissions(name, self.namespace))
        # Without a PostgreSQL component, a new vhost shows that the stack was destroyed.
        databases = [database for store in self._plan.stores for database in store.databases]
        skipped = find_rolled_back_image(databases or [self._topology.vhost])
        return Job(
            name, pods.build_migration_args(self._plan, migration, secrets, skipped), self._child_options(*needed)
        )

    def _run_workers(self, name: str, worker: Worker) -> Workload:
        secrets, needed = self._declare_credentials(worker_permissions(name, self.namespace, worker.queues))
        workload = Workload(
            name, pods.build_worker_args(self._plan, name, worker, secrets), self._child_options(*needed)
        )
        if isinstance(worker.replicas, Scale):
            self._declare_autoscaler(name, worker, worker.replicas, workload)
        return workload

    def _declare_autoscaler(self, name: str, worker: Worker, scale: Scale, workload: Workload) -> None:
        """Creates the autoscaler. KEDA's user can read queue lengths, but cannot publish or consume."""
        rights = Rights(name=f"{name}-scaler", namespace=self.namespace)
        args = UserArgs(service=rights, cluster=self._plan.broker.reference, vhost=self.vhost, tags=COUNTER_TAGS)
        counter = User(rights.name, args, self._child_options(self._topology))
        share = scale.tasks_per_pod or derive(lambda concurrency: 5 * concurrency, worker.concurrency)
        by_queue_length(
            self._scale_target(name, scale),
            derive(queue_trigger, self._plan.broker.management_url, self.vhost, any_of(worker.queues), share),
            counter.secret_name,
            self._child_options(counter, workload),
        )

    def _scale_target(self, name: str, scale: Scale) -> Scaled:
        return Scaled(
            name=name, namespace=self.namespace, application=self.name, least=scale.minimum, most=scale.maximum
        )

    def _run_beat(self, beat: Beat) -> None:
        name = self._plan.beat_name
        # Beat may send events, because the app may have set task_send_sent_event.
        secrets, needed = self._declare_credentials(publisher_permissions(name, self.namespace, control=True))
        if beat.storage is not None:
            needed.append(self._declare_claim(name, beat.storage))
        Workload(name, pods.build_beat_args(self._plan, beat, secrets), self._child_options(*needed, *self._running))

    def _run_web(self, web: Web) -> None:
        name = self._plan.web_name
        # Many apps inspect their workers, or revoke tasks, from a page.
        secrets, needed = self._declare_credentials(publisher_permissions(name, self.namespace, control=True))
        workload = Workload(
            name, pods.build_web_args(self._plan, web, secrets), self._child_options(*needed, *self._running)
        )
        if isinstance(web.replicas, Scale):
            by_cpu(self._scale_target(name, web.replicas), _WEB_CPU_PERCENT, self._child_options(workload))
        routes.declare_route(self._plan, name, web, self._child_options(workload))
        internal = derive("http://{}.{}.svc".format, name, self.namespace)
        self.url = when_ready(workload, derive("https://{}".format, web.host) if web.host else internal)
        self.service_name = when_ready(workload, name)

    def _run_flower(self, flower: Flower) -> None:
        name = self._plan.flower_name
        login = pulumi.Output.concat(f"{processes.FLOWER_USER}:", self._declare_password(f"{name}-login"))
        rights = publisher_permissions(name, self.namespace, control=True)
        secrets, needed = self._declare_credentials(rights, COUNTER_TAGS, FLOWER_BASIC_AUTH=login)
        workload = Workload(
            name, pods.build_flower_args(self._plan, flower, secrets), self._child_options(*needed, *self._running)
        )
        routes.declare_route(self._plan, name, flower, self._child_options(workload))

    def _declare_credentials(
        self, rights: Rights, tags: Sequence[str] = (), **extra: pulumi.Input[str]
    ) -> tuple[pods.Variables, list[pulumi.Resource]]:
        """Declares a workload's user and Secret. Returns the Secret's values and the pods' dependencies."""
        user, login = self._declare_user(rights, tags)
        values = merge_maps(self._secrets, login, extra)
        # After a failed migration, an old pod that restarts must still find its old variables.
        after = self._child_options(*self.namespaces, *self._migrated)
        credentials = secret(rights.name, self._plan.build_metadata(rights.name), values, after)
        self._export_process(rights.name, credentials)
        return values, [user, credentials, *self._needed, *self._migrated]

    def _export_process(self, name: str, credentials: pulumi.Resource) -> None:
        key = name.removeprefix(f"{self.name}-")
        pod = self._plan.processes[name].pod or self._plan.pod
        self.service_accounts[key] = pulumi.Output.from_input(pod.service_account or name)
        self.secret_names[key] = when_ready(credentials, name)

    def _child_options(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))
