"""Autoscalers for the API and the scan workers: by CPU (HorizontalPodAutoscaler) or by queue length (KEDA)."""

from collections.abc import Mapping
from dataclasses import dataclass

import pulumi

from ..application import topology
from ..config.services import HPA, KEDA, ApiSettings, WorkerSettings
from ..library.kubernetes.autoscaling import (
    COUNTER_TAGS,
    Scaled,
    by_cpu,
    by_queue_length,
    queue_trigger,
)
from ..library.rabbitmq.cluster import MANAGEMENT_PORT
from ..library.rabbitmq.users import User
from . import scan
from .broker import build_user_args

COUNTER = "scan-worker-scaler"
"""The RabbitMQ user with which KEDA reads queue lengths. It cannot consume from or modify the queues."""


@dataclass(frozen=True, kw_only=True)
class AutoscalingArgs:
    namespace: str
    api: ApiSettings
    worker: WorkerSettings
    cluster: Mapping[str, pulumi.Input[str]]
    broker_host: str


class Autoscaling(pulumi.ComponentResource):
    """Declares the autoscalers that the settings enable. The Deployments and the vhost must exist first."""

    def __init__(self, name: str, args: AutoscalingArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:autoscaling:Autoscaling", name, None, opts)
        for component, settings in ((scan.API, args.api), (scan.WORKER, args.worker)):
            if settings.scaling == HPA:
                by_cpu(
                    _scale_target(component, settings, args), settings.cpu_target, pulumi.ResourceOptions(parent=self)
                )
        if args.worker.scaling == KEDA:
            service = topology.Service(name=COUNTER, namespace=args.namespace)
            counter = User(
                COUNTER,
                build_user_args(service, args.cluster, COUNTER_TAGS),
                pulumi.ResourceOptions(parent=self),
            )
            by_queue_length(
                _scale_target(scan.WORKER, args.worker, args),
                trigger(scan.WORKER, args.worker.messages_per_pod, args.broker_host),
                counter.secret_name,
                pulumi.ResourceOptions(parent=self, depends_on=[counter]),
            )
        self.register_outputs({})


def _scale_target(component: str, settings: ApiSettings | WorkerSettings, args: AutoscalingArgs) -> Scaled:
    return Scaled(
        name=component,
        namespace=args.namespace,
        application=scan.APPLICATION,
        least=settings.replicas,
        most=settings.max_replicas,
    )


def trigger(component: str, messages_per_pod: int, broker_host: str) -> dict[str, str]:
    (consumed,) = (service.consumes for service in topology.SERVICES if service.name == component)
    url = f"http://{broker_host}:{MANAGEMENT_PORT}/"
    return queue_trigger(url, topology.VHOST, topology.any_of(consumed), messages_per_pod)
