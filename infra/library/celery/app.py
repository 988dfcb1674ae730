"""``CeleryApp``: a Celery app from an image, with all that it needs on a broker and in the cluster."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core import v1 as core

from .._job import Job
from .._stores import Store, Variable
from ..checks import SettingsError, check_name
from ..kubernetes._passwords import kept_password
from ..kubernetes.autoscaling import COUNTER_TAGS, Scaled, by_cpu, by_queue_length, queue_trigger
from ..kubernetes.credentials import fingerprint, secret
from ..kubernetes.flows import Namespace, Pods
from ..kubernetes.labels import metadata_of
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.workload import Workload
from ..monitoring.celery import watch_app
from ..rabbitmq.component import RabbitMQ
from ..rabbitmq.definitions import Rights, any_of
from ..rabbitmq.topology import Topology, TopologyArgs
from ..rabbitmq.users import User, UserArgs
from ..stores.store import volume_claim
from . import _checks, _pods, _processes, _results, _routes, _vhost
from ._hook import hook
from ._network import AppNetwork, redis_pods
from ._plan import LONGEST_PART, Plan
from .arguments import Beat, Egress, Migration, Pod, RedisResults, ResultsFromSecret, Scale, SharedVolume, Worker
from .web import Flower, Web

_ANY_POD = Pod()
_WEB_CPU_PERCENT = 70
_GENERATED_LENGTH = 64
"""Django's checks ask for a secret key of 50 characters."""


@dataclass(frozen=True, kw_only=True)
class Publisher:
    """What a program outside of the app needs to send it tasks."""

    secret_name: str
    """For ``envFrom``. It has CELERY_BROKER_URL, ECO2_CELERY_SETTINGS and, with Redis, CELERY_RESULT_BACKEND."""
    fingerprint: pulumi.Output[str]
    """Changes with the Secret. As an annotation of pods, it replaces them then."""
    needs: Sequence[pulumi.Resource]
    """For ``depends_on``: the Secret, which comes after all that it leads to."""
    env: Sequence[core.EnvVarArgs] = ()
    volumes: Sequence[core.VolumeArgs] = ()
    volume_mounts: Sequence[core.VolumeMountArgs] = ()
    """With ``env`` and ``volumes``, they apply the Secret's settings to any Python program in the container."""


class CeleryApp(pulumi.ComponentResource):
    """Runs a Celery app from an image that has no code of this project. docs/how-to/celery.md describes each argument.

    An update runs the migration, then replaces the workers, then everything else. Ready when all pods are.
    """

    name: str
    namespace: str
    vhost: str
    queues: Sequence[str]
    namespaces: Sequence[pulumi.Resource]
    """What an object depends on that must be in the namespace before the pods can start, such as a Secret."""

    def __init__(
        self,
        name: str,
        *,
        broker: RabbitMQ,
        image: pulumi.Input[str],
        app: str,
        workers: Mapping[str, Worker] | None = None,
        beat: Beat | None = None,
        results: RedisResults | ResultsFromSecret | None = None,
        env: Mapping[str, pulumi.Input[str]] | None = None,
        secret_env: Mapping[str, pulumi.Input[str]] | None = None,
        env_from_secrets: Sequence[str] = (),
        env_from_config_maps: Sequence[str] = (),
        egress: Sequence[Egress] = (),
        pod: Pod = _ANY_POD,
        namespace: str = "",
        create_namespace: bool = True,
        alert_backlog: int = 1000,
        web: Web | None = None,
        migrate: Sequence[str] | Migration | None = None,
        flower: Flower | None = None,
        uses: Mapping[str, Store | Variable] | None = None,
        generated_secrets: Sequence[str] = (),
        entrypoint: bool | Sequence[str] = False,
        shared: SharedVolume | None = None,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        self._plan = plan = Plan(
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
        )
        super().__init__("eco2:celery:CeleryApp", name, None, opts)
        self.name, self.namespace, self.vhost, self.queues = name, plan.namespace, plan.vhost, plan.queues
        self._publishers: set[str] = set()

        made = NamespacesArgs(names=[self.namespace], protect=plan.cluster.protect_data, priority_class=plan.own_class)
        self.namespaces = [Namespaces(name, made, self._after())] if create_namespace else []
        self._network = AppNetwork(plan, self._after(*self.namespaces))
        self._topology = self._declare_vhost()
        self._results = self._store_results()
        self._secrets = self._common_secrets()
        launcher = self._declare_launcher(plan.launcher_name, self.namespace, self._after(*self.namespaces))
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
            dead_letters=[_vhost.dead_letters(queue) for queue in (*self.queues, _vhost.UNROUTED)],
            redis=redis_pods(plan),
            backlog=alert_backlog,
            opts=self._after(*self.namespaces),
        )
        self.register_outputs({"namespace": self.namespace, "vhost": self.vhost})

    def publisher(
        self,
        name: str,
        *,
        namespace: str = "",
        labels: Mapping[str, str] | None = None,
        control: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> Publisher:
        """Lets the pods that have ``labels`` in ``namespace`` send tasks and read results, as a user of their own.

        With ``control`` they may also inspect workers, revoke tasks, and send and receive events.
        """
        namespace = namespace or self.namespace
        self._check_publisher(name, namespace, labels)
        called = f"{self.name}-publisher-{name}"
        client = Pods(namespace, called, tuple(labels.items())) if labels else Namespace(namespace)
        ways = self._network.admit(called, client)
        user, values = self._login(_vhost.publisher_rights(called, self.namespace, control=control))
        # The first workers declare the queues for delayed tasks.
        after = pulumi.ResourceOptions.merge(self._after(user, *ways, *self._running), opts)
        made = secret(called, metadata_of(called, namespace, self.name, called), values, after)
        hooked = hook(called)
        return Publisher(
            secret_name=called,
            fingerprint=fingerprint(*values.values(), *_processes.launcher_files().values()),
            needs=[made, self._declare_launcher(called, namespace, after)],
            env=hooked.env,
            volumes=[hooked.volume],
            volume_mounts=hooked.mounts,
        )

    def _check_publisher(self, name: str, namespace: str, labels: Mapping[str, str] | None) -> None:
        check_name("A publisher's name", name, LONGEST_PART)
        check_name("A publisher's namespace", namespace)
        _checks.labels("A publisher's labels", labels or {})
        if name in self._publishers:
            raise SettingsError(f"The app {self.name} has a publisher {name!r} already.")
        if namespace == self.namespace and not labels:
            raise SettingsError(f"The publisher {name!r} needs its pods' labels, or another namespace than the app's.")
        self._publishers.add(name)
        _checks.distinct_parts(self._publishers)

    # The broker and the results.

    def _declare_vhost(self) -> Topology:
        args = TopologyArgs(
            namespace=self.namespace,
            cluster=self._plan.broker.reference,
            protect=self._plan.cluster.protect_data,
            definitions=_vhost.definitions(self.vhost, self._plan.workers.values()),
        )
        return Topology(self.name, args, self._after(self._plan.broker, *self.namespaces))

    def _store_results(self) -> _results.Results:
        plan = self._plan
        if not isinstance(plan.results, RedisResults):
            return _results.Results()
        password = self._password(plan.redis_name)
        return _results.in_redis(plan, plan.results, password, self._after(*self._network.policies))

    def _login(self, rights: Rights, tags: Sequence[str] = ()) -> tuple[User, dict[str, pulumi.Input[str]]]:
        """A user with these rights, and the variables by which Celery becomes that user."""
        broker, password = self._plan.broker, self._password(rights.name)
        args = UserArgs(service=rights, cluster=broker.reference, vhost=self.vhost, password=password, tags=tags)
        user = User(rights.name, args, self._after(self._topology))
        scheme = "amqps" if broker.ca_certificate else "amqp"
        address = f"{broker.host}:{broker.port}/{self.vhost}"
        settings = json.loads(_vhost.celery_settings(self.queues, broker.ca_certificate)) | self._results.settings
        return user, {
            "CELERY_BROKER_URL": pulumi.Output.concat(f"{scheme}://{user.username}:", password, f"@{address}"),
            "ECO2_CELERY_SETTINGS": pulumi.Output.json_dumps(settings),
            **self._results.variables,
        }

    def _password(self, owner: str) -> pulumi.Output[str]:
        name = f"{owner}-password"
        return kept_password(name, self._plan.metadata(name), self._after(*self.namespaces))

    # The pods.

    def _common_secrets(self) -> _pods.Variables:
        """Returns the secret variables that every process gets."""
        plan, values = self._plan, dict(self._plan.secret_env)
        for variable, name in plan.generated_names.items():
            metadata = metadata_of(name, self.namespace, self.name, "generated-secret")
            values[variable] = kept_password(name, metadata, self._after(*self.namespaces), _GENERATED_LENGTH)
        return values | {name: variable.value() for name, variable in plan.store_variables.items()}

    def _declare_launcher(self, name: str, namespace: str, opts: pulumi.ResourceOptions) -> core.ConfigMap:
        metadata = metadata_of(name, namespace, self.name, name)
        return core.ConfigMap(name, metadata=metadata, data=_processes.launcher_files(), opts=opts)

    def _declare_shared(self) -> list[pulumi.Resource]:
        plan, shared = self._plan, self._plan.shared
        if shared is None:
            return []
        spec = volume_claim(plan.cluster, shared.storage)
        spec.storage_class_name = shared.storage_class or spec.storage_class_name
        if shared.read_write_many:
            spec.access_modes = ["ReadWriteMany"]
        return [self._claim(plan.shared_name, spec, protect=plan.cluster.protect_data)]

    def _claim(
        self, name: str, spec: core.PersistentVolumeClaimSpecArgs, protect: bool | None = None
    ) -> pulumi.Resource:
        # Many storage classes make a volume only when its pod is there.
        metadata = self._plan.metadata(name, {"pulumi.com/skipAwait": "true"})
        opts = pulumi.ResourceOptions.merge(self._after(*self.namespaces), pulumi.ResourceOptions(protect=protect))
        return core.PersistentVolumeClaim(name, opts, metadata=metadata, spec=spec)

    def _run_processes(self) -> None:
        """Workers come before those that send tasks: an old worker would not know a new task."""
        plan = self._plan
        if plan.migration:
            self._migrated = [self._migrate(plan.migration)]
        self._running = [self._run_workers(name, worker) for name, worker in plan.named_workers.items()]
        if plan.beat:
            self._run_beat(plan.beat)
        if plan.web:
            self._run_web(plan.web)
        if plan.flower:
            self._run_flower(plan.flower)

    def _migrate(self, migration: Migration) -> Job:
        name = self._plan.migration_name
        secrets, needed = self._prepare(_vhost.publisher_rights(name, self.namespace))
        return Job(name, _pods.of_migration(self._plan, migration, secrets), self._after(*needed))

    def _run_workers(self, name: str, worker: Worker) -> Workload:
        secrets, needed = self._prepare(_vhost.worker_rights(name, self.namespace, worker.queues, self.queues))
        workload = Workload(name, _pods.of_workers(self._plan, name, worker, secrets), self._after(*needed))
        if isinstance(worker.replicas, Scale):
            self._scale(name, worker, worker.replicas, workload)
        return workload

    def _scale(self, name: str, worker: Worker, scale: Scale, workload: Workload) -> None:
        """KEDA's user may see the queues, and touch none of them."""
        rights = Rights(name=f"{name}-scaler", namespace=self.namespace)
        args = UserArgs(service=rights, cluster=self._plan.broker.reference, vhost=self.vhost, tags=COUNTER_TAGS)
        counter = User(rights.name, args, self._after(self._topology))
        share = scale.tasks_per_pod or 5 * worker.concurrency
        by_queue_length(
            self._scaled(name, scale),
            queue_trigger(self._plan.broker.management_url, self.vhost, any_of(worker.queues), share),
            counter.secret_name,
            self._after(counter, workload),
        )

    def _scaled(self, name: str, scale: Scale) -> Scaled:
        return Scaled(
            name=name, namespace=self.namespace, application=self.name, least=scale.minimum, most=scale.maximum
        )

    def _run_beat(self, beat: Beat) -> None:
        name = self._plan.beat_name
        # With events, for an app that has task_send_sent_event.
        secrets, needed = self._prepare(_vhost.publisher_rights(name, self.namespace, control=True))
        if beat.storage is not None:
            needed.append(self._claim(name, volume_claim(self._plan.cluster, beat.storage)))
        Workload(name, _pods.of_beat(self._plan, beat, secrets), self._after(*needed, *self._running))

    def _run_web(self, web: Web) -> None:
        name = self._plan.web_name
        # Many apps inspect their workers, or revoke tasks, from a page.
        secrets, needed = self._prepare(_vhost.publisher_rights(name, self.namespace, control=True))
        workload = Workload(name, _pods.of_web(self._plan, web, secrets), self._after(*needed, *self._running))
        if isinstance(web.replicas, Scale):
            by_cpu(self._scaled(name, web.replicas), _WEB_CPU_PERCENT, self._after(workload))
        _routes.declare(self._plan, name, web, self._after(workload))

    def _run_flower(self, flower: Flower) -> None:
        name = self._plan.flower_name
        login = pulumi.Output.concat(f"{_processes.FLOWER_USER}:", self._password(f"{name}-login"))
        rights = _vhost.publisher_rights(name, self.namespace, control=True)
        secrets, needed = self._prepare(rights, COUNTER_TAGS, FLOWER_BASIC_AUTH=login)
        workload = Workload(name, _pods.of_flower(self._plan, flower, secrets), self._after(*needed, *self._running))
        _routes.declare(self._plan, name, flower, self._after(workload))

    def _prepare(
        self, rights: Rights, tags: Sequence[str] = (), **more: pulumi.Input[str]
    ) -> tuple[_pods.Variables, list[pulumi.Resource]]:
        """Declares a workload's user and Secret. Returns what that Secret holds, and all that the pods wait for."""
        user, login = self._login(rights, tags)
        values = {**self._secrets, **login, **more}
        # After a failed migration, an old pod that restarts must still find its old variables.
        after = self._after(*self.namespaces, *self._migrated)
        own = secret(rights.name, self._plan.metadata(rights.name), values, after)
        return values, [user, own, *self._needed, *self._migrated]

    def _after(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))
