"""Autoscalers for a Deployment: by CPU (HorizontalPodAutoscaler) or by queue length (KEDA).

Kubernetes does not prefer idle pods when it scales down. With a minimum of 0, KEDA stops all pods after the queues have
been empty for five minutes, or at once if they have never had a task.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.autoscaling import v2 as autoscaling
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import InputMap
from .conditions import TIMEOUTS, wait_for
from .labels import metadata_of

CALM_SECONDS = 300
"""How long the load must stay lower before a pod is removed. Work arrives in bursts."""
LAST_POD_SECONDS = 60
"""The interval between pod removals. Each removed pod returns its unfinished work to the others."""

KEDA_API_VERSION = "keda.sh/v1alpha1"
MAY_BE_REPLACED = "validations.keda.sh/hpa-ownership"
"""If a HorizontalPodAutoscaler sets this annotation to ``false``, KEDA accepts a ScaledObject for the same Deployment.
Both exist briefly when a stack switches between them, because Pulumi deletes the old one last.
"""
LOOK_SECONDS = 15
"""KEDA's polling interval. The broker's own counts are about 5 s old."""
COUNTER_TAGS = ("management",)
"""The tags of KEDA's RabbitMQ user. It lacks ``monitoring``, which would show it all connections."""


@dataclass(frozen=True, kw_only=True)
class Scaled:
    """The ``Workload`` to scale, and its minimum and maximum number of replicas."""

    name: str
    namespace: pulumi.Input[str]
    application: str
    least: int
    most: int

    def build_metadata(self, annotations: Mapping[str, str] | None = None) -> ObjectMetaArgs:
        return metadata_of(self.name, self.namespace, self.application, self.name, annotations)


def by_cpu(scaled: Scaled, percent: int, opts: pulumi.ResourceOptions) -> None:
    target = autoscaling.CrossVersionObjectReferenceArgs(api_version="apps/v1", kind="Deployment", name=scaled.name)
    autoscaling.HorizontalPodAutoscaler(
        scaled.name,
        metadata=scaled.build_metadata({MAY_BE_REPLACED: "false"}),
        spec=autoscaling.HorizontalPodAutoscalerSpecArgs(
            scale_target_ref=target,
            min_replicas=scaled.least,
            max_replicas=scaled.most,
            metrics=[cpu(percent)],
            behavior=calm(),
        ),
        opts=opts,
    )


def by_queue_length(scaled: Scaled, trigger: InputMap[str], secret_name: str, opts: pulumi.ResourceOptions) -> None:
    """Declares a KEDA autoscaler for a ``queue_trigger``. The user in ``secret_name`` needs ``COUNTER_TAGS``."""
    login = _declare_keda_object("TriggerAuthentication", scaled, login_spec(secret_name), opts)
    spec = queue_length_spec(scaled.name, scaled.least, scaled.most, trigger)
    after = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[login]))
    _declare_keda_object("ScaledObject", scaled, spec, after, {"pulumi.com/waitFor": wait_for(("Ready",))})


def _declare_keda_object(
    kind: str,
    scaled: Scaled,
    spec: Mapping[str, Any],
    opts: pulumi.ResourceOptions,
    annotations: Mapping[str, str] | None = None,
) -> CustomResource:
    return CustomResource(
        f"{scaled.name}-{kind.lower()}",
        api_version=KEDA_API_VERSION,
        kind=kind,
        metadata=scaled.build_metadata(annotations),
        spec=spec,
        opts=pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(custom_timeouts=TIMEOUTS)),
    )


def cpu(percent: int) -> autoscaling.MetricSpecArgs:
    target = autoscaling.MetricTargetArgs(type="Utilization", average_utilization=percent)
    source = autoscaling.ResourceMetricSourceArgs(name="cpu", target=target)
    return autoscaling.MetricSpecArgs(type="Resource", resource=source)


def calm() -> autoscaling.HorizontalPodAutoscalerBehaviorArgs:
    one_pod = autoscaling.HPAScalingPolicyArgs(type="Pods", value=1, period_seconds=LAST_POD_SECONDS)
    return autoscaling.HorizontalPodAutoscalerBehaviorArgs(
        scale_down=autoscaling.HPAScalingRulesArgs(stabilization_window_seconds=CALM_SECONDS, policies=[one_pod])
    )


def login_spec(secret_name: str) -> dict[str, Any]:
    """Returns a TriggerAuthentication spec that reads the username and password from the user's Secret."""
    keys = ("username", "password")
    return {"secretTargetRef": [{"parameter": key, "name": secret_name, "key": key} for key in keys]}


def queue_length_spec(name: str, least: int, most: int, trigger: InputMap[str]) -> dict[str, Any]:
    """Returns a ScaledObject spec. It has no fallback, so the number of pods stays the same during a broker outage."""
    return {
        "scaleTargetRef": {"name": name},
        "pollingInterval": LOOK_SECONDS,
        "minReplicaCount": least,
        "maxReplicaCount": most,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": calm()}},
        "triggers": [{"type": "rabbitmq", "metadata": trigger, "authenticationRef": {"name": name}}],
    }


def queue_trigger(management_url: str, vhost: str, queues: str, messages_per_pod: int) -> dict[str, str]:
    """Returns a trigger that counts the messages in the queues that match the pattern ``queues``.

    It uses the management API, because over AMQP KEDA cannot see unacknowledged messages, which may be all of them. See
    https://keda.sh/docs/latest/scalers/rabbitmq-queue/
    """
    return {
        "protocol": "http",
        "host": management_url,
        "vhostName": vhost,
        "mode": "QueueLength",
        "queueName": queues,
        "useRegex": "true",
        "operation": "sum",
        "excludeUnacknowledged": "false",
        "value": str(messages_per_pod),
    }
