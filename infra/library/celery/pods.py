"""The pods of a Celery app. Each workload is named like its Secret and its RabbitMQ user."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.checks import parse_duration
from ..engine.inputs import InputMap, derive, merge_maps, reshape
from ..kubernetes.conditions import SKIP_AWAIT
from ..kubernetes.credentials import FINGERPRINT, fingerprint, plain_env, secret_env
from ..kubernetes.job import JobArgs
from ..kubernetes.probes import Port
from ..kubernetes.workload import (
    CONSUMER,
    KEEP_ALL,
    NEVER_TWO,
    Exposure,
    PortProbes,
    Rollout,
    WorkloadArgs,
    worker_rollout,
)
from ..monitoring.tasks import FLOWER_PORT
from . import checks, health_checks, nginx, processes, routes, vhost
from .arguments import Beat, Migration, ResultsFromSecret, Scale, Worker
from .folders import Folders, claim_volume
from .hook import launcher_mount
from .plan import AppPlan, Process
from .web import Flower, Web

WEB_ADDRESS = "eco2.dev/web-address"
"""Annotation of the web process' Service: the hostname and path that `eco2 doctor` requests."""

_START_SECONDS = 300
"""The time allowed for startup. A large app can take minutes to import."""
_PROBES = replace(CONSUMER, startup_seconds=_START_SECONDS)
_DRAIN_SECONDS = 10
"""A terminating web pod keeps serving for this long, until nodes and proxies stop sending it requests."""
_MIN_READY_SECONDS = 10
"""How long a new pod must stay ready. gunicorn opens its port before the import, and a worker may crash on a task."""
_NGINX_STOP_SECONDS = 2
"""The app stops this much later than nginx, so that it still accepts nginx's last requests."""
_MIGRATION_RETRIES = 2
"""Retries start after 10 s and 20 s. Some clusters apply NetworkPolicies only seconds after a pod has started."""

Variables = InputMap[str]


def build_worker_args(plan: AppPlan, name: str, worker: Worker, secrets: Variables) -> WorkloadArgs:
    args = _with_replicas(_celery_process_args(plan, name, worker, secrets), worker.replicas)
    for_policies = {
        "eco2.dev/consumes": ",".join(worker.queues),
        "eco2.dev/longest-task-seconds": derive(str, worker.longest_task_seconds),
    }
    return replace(
        args,
        # Flower enables events only every few seconds, and would miss a new worker's first tasks.
        command=[*args.command, *(["--task-events"] if plan.flower else [])],
        rollout=_choose_rollout(plan, worker),
        min_ready_seconds=_MIN_READY_SECONDS,
        annotations={**args.annotations, **for_policies},
    )


def _choose_rollout(plan: AppPlan, process: Worker | Flower) -> Rollout:
    """A single pod with a user's volume claim gets no extra pod, because the volume may attach to only one node."""
    has_claim = any(volume.persistent_volume_claim for volume in (process.pod or plan.pod).volumes.values())
    replicas = process.replicas if isinstance(process, Worker) else 1
    is_single = (replicas.maximum if isinstance(replicas, Scale) else replicas) == 1
    return worker_rollout(plan.cluster.worker_surge and not (has_claim and is_single))


def build_beat_args(plan: AppPlan, beat: Beat, secrets: Variables) -> WorkloadArgs:
    args = _celery_process_args(plan, plan.beat_name, beat, secrets)
    name = checks.SCHEDULE_VOLUME
    if beat.storage is None:
        volume = core.VolumeArgs(name=name, empty_dir=core.EmptyDirVolumeSourceArgs(size_limit="64Mi"))
    else:
        volume = claim_volume(name, plan.beat_name)
    mount = core.VolumeMountArgs(name=name, mount_path=checks.SCHEDULE_FOLDER)
    return replace(args, rollout=NEVER_TWO, volumes=[*args.volumes, volume], volume_mounts=[*args.volume_mounts, mount])


def build_web_args(plan: AppPlan, web: Web, secrets: Variables) -> WorkloadArgs:
    port = Port(name="http", number=web.port)
    host = web.host or "localhost"
    # Django rejects a pod's IP address as the host, and may redirect requests that did not arrive over HTTPS.
    headers = {"Host": host, "X-Forwarded-Proto": "https"}
    annotations = {WEB_ADDRESS: derive("{}{}".format, host, web.health_path or "/")}
    if not web.replicas:
        # Pulumi would wait for a pod behind the Service.
        annotations |= SKIP_AWAIT
    probes = PortProbes(startup_seconds=_START_SECONDS, path=web.health_path, headers=headers)
    if not web.static:
        probes = _with_readiness_for_gke(web, port, probes, replace(probes, headers={"Host": host}))
    health_checks.warn_if_gke_lacks_path(plan.web_name, web)
    exposure = Exposure(port=routes.SERVICE_PORT, target=port, settle_seconds=_DRAIN_SECONDS, annotations=annotations)
    checked_path = health_checks.NGINX_PATH if nginx.serves_health_path(web) else web.health_path or "/"
    args = WorkloadArgs(
        **_common_pod_args(plan, plan.web_name, web, secrets, web.command, processes.WEB_VARIABLES),
        port=port,
        probes=probes,
        rollout=KEEP_ALL,
        min_ready_seconds=_MIN_READY_SECONDS,
        exposure=_with_health_check(web, exposure, checked_path),
        annotations={"eco2.dev/publishes": vhost.TASKS},
    )
    return _with_replicas(_with_nginx(plan, web, args) if web.static else args, web.replicas)


def _with_readiness_for_gke(server: Web | Flower, port: Port, probes: PortProbes, for_gke: PortProbes) -> PortProbes:
    candidates = (choice.build_readiness_probe(port.name) for choice in (for_gke, probes))
    return replace(probes, readiness=health_checks.choose_for_gke(server, *candidates))


def _with_health_check(server: Web | Flower, exposure: Exposure, path: pulumi.Input[str]) -> Exposure:
    """A new pod may wait for the load balancer's check, so the Service that sets it must not wait for the pods."""
    if not health_checks.ingress_of(server):
        return exposure
    annotations = merge_maps(exposure.annotations, SKIP_AWAIT, health_checks.service_annotations(server, path))
    return replace(exposure, annotations=annotations, after_rollout=False)


def _with_nginx(plan: AppPlan, web: Web, args: WorkloadArgs) -> WorkloadArgs:
    """nginx takes over the name of the Service's target port, so pods with and without it can serve together."""
    assert args.exposure
    return replace(
        args,
        port=replace(args.port, name="app"),
        exposure=replace(args.exposure, target=nginx.PORT, settle_seconds=_DRAIN_SECONDS + _NGINX_STOP_SECONDS),
        proxy=nginx.build_container(web, plan.cluster.images, Folders(plan, web).mounts, _DRAIN_SECONDS),
    )


def build_flower_args(plan: AppPlan, flower: Flower, secrets: Variables) -> WorkloadArgs:
    port = Port(name="http", number=FLOWER_PORT)
    variables = processes.flower_variables(plan.app, plan.broker.management_url)
    probes = PortProbes(startup_seconds=_START_SECONDS)
    path = derive(processes.flower_health_path, flower.options)
    return WorkloadArgs(
        **_common_pod_args(plan, plan.flower_name, flower, secrets, processes.build_flower_command(flower), variables),
        port=port,
        probes=_with_readiness_for_gke(flower, port, probes, replace(probes, path=path)),
        rollout=_choose_rollout(plan, flower),
        exposure=_with_health_check(flower, Exposure(port=routes.SERVICE_PORT, target=port), path),
    )


def build_migration_args(
    plan: AppPlan, migration: Migration, secrets: Variables, skipped_image: pulumi.Input[str]
) -> JobArgs:
    return JobArgs(
        **_common_pod_args(plan, plan.migration_name, migration, secrets, migration.command, processes.UNBUFFERED),
        retries=_MIGRATION_RETRIES,
        skipped_image=skipped_image,
        deadline_seconds=parse_duration("Migration's timeout", migration.timeout),
    )


def _celery_process_args(plan: AppPlan, name: str, process: Worker | Beat, secrets: Variables) -> WorkloadArgs:
    return WorkloadArgs(
        **_common_pod_args(
            plan,
            name,
            process,
            secrets,
            processes.build_container_command(process),
            processes.build_env_variables(plan.app, process),
        ),
        port=processes.PROBES,
        probes=_PROBES,
        grace_seconds=processes.grace_seconds(process),
        annotations={"eco2.dev/publishes": vhost.TASKS},
    )


def _with_replicas(args: WorkloadArgs, replicas: int | Scale) -> WorkloadArgs:
    minimum, maximum = (replicas.minimum, replicas.maximum) if isinstance(replicas, Scale) else (replicas, None)
    return replace(args, replicas=minimum, most_replicas=maximum)


def _common_pod_args(
    plan: AppPlan,
    name: str,
    process: Process,
    secrets: Variables,
    command: Sequence[pulumi.Input[str]],
    variables: Variables,
) -> dict[str, Any]:
    """Returns the arguments that a Workload and a Job have in common."""
    pod = process.pod or plan.pod
    hooked = launcher_mount(plan.launcher_name)
    read_at_start = _fingerprint_secrets(secrets)
    folders = Folders(plan, process)
    before = () if isinstance(plan.entrypoint, bool) or not command else plan.entrypoint
    return {
        "namespace": plan.namespace,
        "application": plan.name,
        "image": plan.image,
        "pull_policy": plan.cluster.images.pull_policy,
        "pull_secrets": pod.pull_secrets,
        "command": [*before, *command],
        "keeps_entrypoint": plan.entrypoint is True,
        "resources": process.resources,
        "env": reshape(_build_container_env, plan, merge_maps(variables, plan.env, process.env), hooked.env),
        "env_from": reshape(_build_env_sources, plan.env_from_config_maps, plan.env_from_secrets, name),
        "volumes": [hooked.volume, *folders.volumes],
        "volume_mounts": [*hooked.mounts, *folders.mounts],
        "init_containers": folders.init_containers,
        "reports_log": True,
        "uid": pod.uid,
        "fs_group": pod.uid,
        "avoid_domain": plan.cluster.node_domain,
        "node_group": plan.name if plan.shared and not plan.shared.read_write_many else "",
        "node_selector": pod.node_selector,
        "tolerations": pod.tolerations,
        "affinity": pod.affinity,
        "service_account": pod.service_account,
        "service_account_annotations": pod.service_account_annotations,
        "pod_annotations": merge_maps(
            {"kubectl.kubernetes.io/default-container": name}, pod.annotations, {FINGERPRINT: read_at_start}
        ),
    }


def _fingerprint_secrets(secrets: Variables) -> pulumi.Output[str]:
    joined = derive(lambda known: "\0".join((*known, *known.values())), secrets)
    return fingerprint(joined, *processes.launcher_files().values())


def _build_container_env(
    plan: AppPlan, variables: Mapping[str, str], of_hook: Sequence[core.EnvVarArgs]
) -> list[core.EnvVarArgs]:
    env = plain_env(variables)
    if isinstance(plan.results, ResultsFromSecret):
        env.append(secret_env(checks.RESULT_BACKEND, plan.results.name, plan.results.key))
    return [*env, *of_hook]


def _build_env_sources(
    config_map_names: Sequence[str], secret_names: Sequence[str], own_secret: str
) -> list[core.EnvFromSourceArgs]:
    """Lists the pod's own Secret last, so that it overrides a broker URL in any of the user's Secrets."""
    config_maps = (core.ConfigMapEnvSourceArgs(name=name) for name in config_map_names)
    secrets = (core.SecretEnvSourceArgs(name=name) for name in (*secret_names, own_secret))
    return [
        *(core.EnvFromSourceArgs(config_map_ref=source) for source in config_maps),
        *(core.EnvFromSourceArgs(secret_ref=source) for source in secrets),
    ]
