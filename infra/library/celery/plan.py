"""The validated arguments of a ``CeleryApp``, and the names that are derived from them."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from eco2._routing.placeholders import has_placeholder
from eco2._routing.series import NEWEST

from ..engine.checks import check_image, check_integer, check_name, check_strings, check_type
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, InputMap, accepts_inputs, derive, is_plain, validated
from ..kubernetes import priority
from ..kubernetes.cluster import Cluster
from ..kubernetes.labels import metadata_of
from ..kubernetes.names import to_label_value
from ..rabbitmq.component import RabbitMQ
from ..stores.connections import Store, Variable
from . import checks, health_checks, vhost
from .arguments import Beat, Egress, Migration, Pod, RedisResults, ResultsFromSecret, Scale, SharedVolume, Worker
from .web import Flower, Web

_LONGEST_NAME, MAX_PART_LENGTH = 26, 20
"""KEDA adds 9 characters to ``NAME-worker-PART``, and Kubernetes allows 63."""
_APP = re.compile(r"[^\W\d]\w*(\.[^\W\d]\w*)*(:[^\W\d]\w*)?")

Process = Worker | Beat | Migration | Web | Flower


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class AppPlan:
    name: str
    namespace: pulumi.Input[str]
    create_namespace: bool
    broker: RabbitMQ
    image: pulumi.Input[str]
    app: pulumi.Input[str]
    workers: Mapping[str, Worker]
    beat: Beat | None
    results: RedisResults | ResultsFromSecret | None
    env: InputMap[str]
    secret_env: InputMap[str]
    env_from_secrets: InputList[str]
    env_from_config_maps: InputList[str]
    egress: Sequence[Egress]
    pod: Pod
    alert_backlog: pulumi.Input[int]
    web: Web | None
    migration: Migration | None
    flower: Flower | None
    uses: Mapping[str, Store | Variable]
    generated_secrets: Sequence[str]
    entrypoint: bool | Sequence[pulumi.Input[str]]
    shared: SharedVolume | None
    dead_letter_policy: Mapping[str, pulumi.Input[str | int]]

    def __post_init__(self) -> None:
        check_name("A CeleryApp's name", self.name, _LONGEST_NAME)
        check_name("namespace", self.namespace)
        check_type("broker", self.broker, RabbitMQ)
        self._check_program()
        self._check_workers()
        check_type("beat", self.beat, Beat, None)
        check_type("results", self.results, RedisResults, ResultsFromSecret, None)
        check_type("pod", self.pod, Pod)
        check_type("web", self.web, Web, None)
        check_type("flower", self.flower, Flower, None)
        self._check_variables()
        self._check_stores()
        if self.create_namespace:
            of_stores = [store.namespace for store in self.stores]
            validated(self._check_own_namespace, self.namespace, self.broker.namespace, of_stores)
        self._check_shared()
        check_strings("env_from_secrets", self.env_from_secrets)
        check_strings("env_from_config_maps", self.env_from_config_maps)
        if not isinstance(self.egress, Sequence) or not all(isinstance(egress, Egress) for egress in self.egress):
            raise SettingsError("egress must be a list such as [Egress.internet(443)].")
        check_integer("alert_backlog", self.alert_backlog, 1)
        self._check_dead_letter_policy()

    def _check_dead_letter_policy(self) -> None:
        check_type("dead_letter_policy", self.dead_letter_policy, dict)
        if keys := NEWEST.find_unsupported(self.dead_letter_policy, "quorum"):
            raise SettingsError(
                f"Remove {', '.join(keys)} from the dead_letter_policy of the app {self.name}. A quorum queue does not "
                "support that, and would ignore its whole policy, with all of its limits."
            )

    def _check_variables(self) -> None:
        check_strings("generated_secrets", self.generated_secrets)
        generated = dict.fromkeys(self.generated_secrets, "")
        sources = {"env": self.env, "secret_env": self.secret_env, "uses": self.uses, "generated_secrets": generated}
        for argument, variables in sources.items():
            checks.check_environment(argument, variables, allowed=() if self.results else (checks.RESULT_BACKEND,))
        given = {key for values in (self.env, self.secret_env) if isinstance(values, Mapping) for key in values}
        counts = Counter([*given, *self.uses, *generated])
        if duplicates := [variable for variable, count in counts.items() if count > 1]:
            raise SettingsError(f"Set {duplicates[0]} in only one of {', '.join(sources)}.")
        if len(set(self.generated_names.values())) < len(generated):
            raise SettingsError(f"generated_secrets must differ in more than case and _ (got {list(generated)}).")

    def _check_stores(self) -> None:
        for variable, used in self.uses.items():
            if not isinstance(used, Store | Variable):
                raise SettingsError(
                    f"uses[{variable!r}] must be a PostgreSQL, a Redis or the result of their format(): put the URL "
                    "of another server into secret_env, and its address into egress."
                )

    def _check_own_namespace(self, namespace: object, of_broker: object, of_stores: Sequence[object]) -> None:
        if is_plain(namespace) and namespace == of_broker:
            raise SettingsError(f"The app {self.name} needs a namespace other than its broker's, {namespace}.")
        if is_plain(namespace) and namespace in of_stores:
            raise SettingsError(f"The stores in uses need a namespace other than the app's, {namespace}.")

    def _check_shared(self) -> None:
        check_type("shared", self.shared, SharedVolume, None)
        if self.shared is None:
            return
        for pod in (process.pod or self.pod for process in self.processes.values()):
            checks.check_mount_paths("SharedVolume's folders", self.shared.folders, taken=(*pod.volumes, *pod.writable))
            if pod.affinity and pod.affinity.pod_affinity and not self.shared.read_write_many:
                raise SettingsError("A Pod's affinity can have a pod_affinity only if shared has read_write_many.")

    def _check_program(self) -> None:
        if not isinstance(self.entrypoint, bool):
            checks.check_command("entrypoint", self.entrypoint)
        if is_plain(self.app) and not (isinstance(self.app, str) and _APP.fullmatch(self.app)):
            raise SettingsError(f'app must be what celery --app takes, such as "shop.tasks:app" (got {self.app!r}).')
        if isinstance(self.image, pulumi.Output) or has_placeholder(self.image):
            return
        if not isinstance(self.image, str) or not re.fullmatch(r"\S+", self.image):
            raise SettingsError(f'image must be a name such as "registry.example/shop:1.4" (got {self.image!r}).')
        check_image("image", self.image)

    def _check_workers(self) -> None:
        if not isinstance(self.workers, Mapping) or not self.workers:
            raise SettingsError('workers must name at least one set of workers, such as {"default": Worker()}.')
        for part, worker in self.workers.items():
            check_name("The name of a set of workers", part, MAX_PART_LENGTH)
            check_type(f"workers[{part!r}]", worker, Worker)
            if isinstance(worker.replicas, Scale) and not self.cluster.keda_namespace:
                raise SettingsError(f"The workers {part!r} can only scale with KEDA: set the cluster's keda_namespace.")
        checks.check_distinct_object_names(self.workers)
        checks.check_distinct_suffixes(self.queues)

    @property
    def cluster(self) -> Cluster:
        return self.broker.cluster

    @property
    def vhost(self) -> pulumi.Input[str]:
        """The vhost's name. It includes the namespace, so that apps with the same name can share a broker."""
        return derive(lambda known: self.name if known == self.name else f"{known}.{self.name}", self.namespace)

    @property
    def queues(self) -> list[str]:
        return vhost.worker_queues(self.workers.values())

    @property
    def named_workers(self) -> dict[str, Worker]:
        """The worker sets, keyed by the names of their Deployments."""
        return {f"{self.name}-worker-{part}": worker for part, worker in self.workers.items()}

    @property
    def servers(self) -> dict[str, Web | Flower]:
        """The web process and Flower, keyed by the names of their Deployments and Services."""
        by_name = {self.web_name: self.web, self.flower_name: self.flower}
        return {name: server for name, server in by_name.items() if server}

    @property
    def processes(self) -> dict[str, Process]:
        """Every process that runs in the app's image, keyed by name."""
        single = {self.beat_name: self.beat, self.migration_name: self.migration}
        return {**self.named_workers, **{name: process for name, process in single.items() if process}, **self.servers}

    @property
    def store_variables(self) -> dict[str, Variable]:
        return {name: used.as_env_variable() if isinstance(used, Store) else used for name, used in self.uses.items()}

    @property
    def stores(self) -> list[Store]:
        return list(dict.fromkeys(variable.store for variable in self.store_variables.values()))

    @property
    def generated_names(self) -> dict[str, str]:
        """The name of the Secret that keeps each generated variable."""
        return {variable: f"{self.name}-secret-{to_label_value(variable)}" for variable in self.generated_secrets}

    @property
    def web_name(self) -> str:
        return f"{self.name}-web"

    @property
    def flower_name(self) -> str:
        return f"{self.name}-flower"

    @property
    def migration_name(self) -> str:
        return f"{self.name}-migrate"

    @property
    def shared_name(self) -> str:
        return f"{self.name}-shared"

    @property
    def beat_name(self) -> str:
        return f"{self.name}-beat"

    @property
    def redis_name(self) -> str:
        return f"{self.name}-results"

    @property
    def priority_class_to_create(self) -> pulumi.Input[str]:
        """The name of the PriorityClass to create for the app's Redis, or an empty string if none is needed."""
        is_needed = self.create_namespace and isinstance(self.results, RedisResults)
        return priority.priority_class_to_create(self.cluster, self.namespace) if is_needed else ""

    @property
    def namespace_labels(self) -> dict[str, pulumi.Input[str]]:
        return health_checks.namespace_labels(self.servers.values())

    @property
    def launcher_name(self) -> str:
        return f"{self.name}-launcher"

    def build_metadata(self, name: str, annotations: InputMap[str] | None = None) -> ObjectMetaArgs:
        return metadata_of(name, self.namespace, self.name, name, annotations)
