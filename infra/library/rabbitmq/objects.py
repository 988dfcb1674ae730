"""Custom resources of the group rabbitmq.com, whose status reports when an operator has applied them."""

from collections.abc import Mapping
from typing import Any

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import InputMap, merge_maps
from ..kubernetes.conditions import TIMEOUTS, wait_for

API_VERSION = "rabbitmq.com/v1beta1"


class RabbitmqObject(CustomResource):
    """A custom resource that Pulumi considers created when all ``conditions`` are true in its status."""

    metadata: pulumi.Output[Mapping[str, Any]]

    def __init__(
        self,
        resource_name: str,
        kind: str,
        *,
        name: pulumi.Input[str],
        namespace: pulumi.Input[str],
        labels: Mapping[str, pulumi.Input[str]],
        spec: pulumi.Input[Mapping[str, Any]],
        opts: pulumi.ResourceOptions,
        conditions: tuple[str, ...] = ("Ready",),
        annotations: InputMap[str] | None,
    ) -> None:
        super().__init__(
            resource_name,
            api_version=API_VERSION,
            kind=kind,
            metadata=ObjectMetaArgs(
                name=name,
                namespace=namespace,
                labels=labels,
                annotations=merge_maps({"pulumi.com/waitFor": wait_for(conditions)}, annotations or {}),
            ),
            spec=spec,
            opts=pulumi.ResourceOptions.merge(pulumi.ResourceOptions(custom_timeouts=TIMEOUTS), opts),
        )
