"""A command that runs to completion in the same kind of pod as a ``Workload``: ServiceAccount and Job."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi
from pulumi_kubernetes.batch import v1 as batch
from pulumi_kubernetes.core.v1 import PodTemplateSpecArgs
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import InputMap
from ..engine.rollback import ROLLED_BACK_AT, ROLLED_BACK_TO
from .labels import labels, metadata_of
from .workload import PodArgs, app_container, app_pod_spec, node_group_label, own_account

RETRIES = 4
"""Kubernetes waits 10 s to 80 s between attempts, which outlasts a restart of the database."""
DEADLINE_SECONDS = 480
"""The time limit for all attempts together."""
_SPARE_SECONDS = 120
"""Pulumi waits this much longer than the deadline, so that the Job itself reports why it failed."""

REPLACED_IF_FAILED = {"pulumi.com/replaceUnready": "true"}
"""Makes the next update replace a failed Job, which would otherwise stay failed."""
NO_SIDECAR = {"sidecar.istio.io/inject": "false"}
"""A sidecar would outlive the main container, so the Job would never finish."""

SKIP = ["python", "-c", f"print('Skipped, because the setting {ROLLED_BACK_TO} names this image.')"]


@dataclass(frozen=True, kw_only=True)
class JobArgs(PodArgs):
    """The command must be safe to run again at any time, even while pods of an older image are running."""

    retries: int = RETRIES
    deadline_seconds: int = DEADLINE_SECONDS
    pod_annotations: InputMap[str] = field(default_factory=dict)
    skipped_image: pulumi.Input[str] = ""
    """With this image, the Job succeeds without running its command or the image's entrypoint."""

    def object_name(self, name: str) -> str:
        return name


class Job(pulumi.ComponentResource):
    """A Job that is ready when it has succeeded. Any change to its pod replaces the Job, which then runs again."""

    TYPE = "eco2:job:Job"

    def __init__(self, name: str, args: JobArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(self.TYPE, name, None, opts)
        batch.Job(
            name,
            metadata=metadata_of(args.object_name(name), args.namespace, args.application, name, REPLACED_IF_FAILED),
            spec=job_spec(name, args),
            opts=pulumi.ResourceOptions(
                parent=self,
                # Each release replaces the Job, also in a protected or retained component.
                protect=False,
                retain_on_delete=False,
                # A failed update would otherwise leave the old Job, whose name a rollback needs again.
                delete_before_replace=True,
                depends_on=own_account(name, args, self),
                custom_timeouts=pulumi.CustomTimeouts(create=f"{args.deadline_seconds + _SPARE_SECONDS}s"),
            ),
        )
        self.register_outputs({})


def find_rolled_back_image(objects: Sequence[Any]) -> pulumi.Input[str]:
    """Returns the image of a rollback, or "" if one of these Kubernetes resources has been created since."""
    image, time = (pulumi.runtime.get_config(key) or "" for key in (ROLLED_BACK_TO, ROLLED_BACK_AT))
    if not image or not time:
        return image

    def is_new(metadata: Mapping[str, str]) -> bool:
        # The SDK renames the fields of built-in kinds only.
        created = metadata.get("creation_timestamp") or dict(metadata).get("creationTimestamp")
        return not created or created > time

    return pulumi.Output.all(*(obj.metadata for obj in objects)).apply(
        lambda found: "" if any(map(is_new, found)) else image
    )


def job_spec(name: str, args: JobArgs) -> batch.JobSpecArgs:
    """Returns a spec without a TTL. A Job that deleted itself would be recreated and run by the next update."""
    container = app_container(name, args)
    if args.skipped_image:
        values = pulumi.Output.all(image=args.image, skipped=args.skipped_image, command=container.command)
        container.command = values.apply(lambda own: SKIP if own["image"] == own["skipped"] else own["command"])
    spec = app_pod_spec(name, args, container)
    # Unlike OnFailure, Never keeps the pod and the log of each failed attempt.
    spec.restart_policy = "Never"
    job_labels = {**labels(args.application, name), **node_group_label(args), **NO_SIDECAR}
    return batch.JobSpecArgs(
        backoff_limit=args.retries,
        active_deadline_seconds=args.deadline_seconds,
        template=PodTemplateSpecArgs(
            metadata=ObjectMetaArgs(labels=job_labels, annotations=args.pod_annotations or None), spec=spec
        ),
    )
