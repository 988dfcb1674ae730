"""The Jobs that move the single server's data to CloudNativePG, and that reopen the server when moving back."""

from collections.abc import Sequence
from pathlib import Path

import pulumi
from pulumi_kubernetes.batch.v1 import Job, JobSpecArgs
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ...config.settings import Settings
from ...library.kubernetes.credentials import plain_env, secret_env
from ...library.kubernetes.flows import pods_of
from ...library.kubernetes.labels import labels, metadata_of
from ...library.kubernetes.resources import Resources, requirements
from ...library.kubernetes.security import container_context
from ...library.kubernetes.workload import own_pod_spec
from ...library.stores.store import PASSWORD_KEY
from ..namespaces import POSTGRES as NAMESPACE
from .postgres_config import DATABASE, USER
from .server import COMPONENT as SINGLE

CLUSTER = "postgres-ha"
"""The name differs from ``postgres``, because the single server's objects still exist during the move."""
SINGLE_HOST = f"{SINGLE}-headless.{NAMESPACE}.svc"
SCRIPT = Path(__file__).with_name("move.sh")
_COMPONENT = "postgres-move"
PODS = pods_of(NAMESPACE, _COMPONENT, _COMPONENT)
_TIMEOUTS = pulumi.CustomTimeouts(create="1h")
"""The comparison reads every row on both servers."""
_RESOURCES = Resources(cpu_request="10m", cpu_limit="500m", memory_request="32Mi", memory_limit="128Mi")


def declare_step_job(name: str, config: Settings, parent: pulumi.Resource, needed: Sequence[pulumi.Resource]) -> Job:
    """Declares a Job that runs one step of move.sh. The next update replaces a failed Job."""
    job_name = f"{SINGLE}-{name}"
    pod = own_pod_spec(SINGLE, _build_container(name, config), volumes=[], avoid_domain=config.rabbitmq.node_domain)
    pod.restart_policy = "Never"
    template = core.PodTemplateSpecArgs(metadata=ObjectMetaArgs(labels=labels(_COMPONENT, _COMPONENT)), spec=pod)
    return Job(
        job_name,
        metadata=metadata_of(job_name, NAMESPACE, _COMPONENT, _COMPONENT, {"pulumi.com/replaceUnready": "true"}),
        spec=JobSpecArgs(backoff_limit=1, template=template),
        opts=pulumi.ResourceOptions(parent=parent, depends_on=list(needed), custom_timeouts=_TIMEOUTS),
    )


def _build_container(name: str, config: Settings) -> core.ContainerArgs:
    env = {
        "SINGLE": SINGLE_HOST,
        "REPLICATED": f"{CLUSTER}-rw.{NAMESPACE}.svc",
        "DATABASE": DATABASE,
        "PGUSER": USER,
        "PGCONNECT_TIMEOUT": "10",
        # Makes both servers format timestamps identically.
        "PGTZ": "UTC",
    }
    return core.ContainerArgs(
        name=name,
        image=config.images.postgres,
        image_pull_policy=config.images.pull_policy,
        # Escape $, because Kubernetes expands $(NAME) in arguments.
        command=["sh", "-c", SCRIPT.read_text().replace("$", "$$"), SCRIPT.name, name],
        env=[*plain_env(env), secret_env("PGPASSWORD", SINGLE, PASSWORD_KEY)],
        resources=requirements(_RESOURCES),
        security_context=container_context(),
        termination_message_policy="FallbackToLogsOnError",
    )
