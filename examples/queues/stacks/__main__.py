"""A service without Celery: a topic exchange, a queue with retries and dead letters, and its consumer."""

import pulumi
from eco2 import Exchange, Queue, RabbitMQ, Vhost, cluster_from_config
from pulumi_kubernetes.apps.v1 import Deployment, DeploymentSpecArgs
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs, ObjectMetaArgs

# Each stack has its own namespaces, so that staging can run beside production.
suffix = "" if pulumi.get_stack() == "dev" else f"-{pulumi.get_stack()}"
# The shovel plugin replays dead letters.
broker = RabbitMQ("mq", namespace=f"mq{suffix}", cluster=cluster_from_config(), plugins=["rabbitmq_shovel"])
shop = Vhost(
    "shop",
    broker=broker,
    exchanges=[Exchange(name="events", type="topic")],
    queues=[Queue(name="invoices", bindings={"events": ["order.*"]}, delivery_limit=5, retry_after="5s")],
)

namespace = core.Namespace("billing", metadata={"name": f"billing{suffix}"}).metadata["name"]
labels = {"app": "invoicer"}
# Only app/publish.py needs `publishes`.
invoicer = shop.client("invoicer", namespace=namespace, pods=labels, consumes=["invoices"], publishes=["events"])

# The rest is an ordinary Deployment, which only needs `invoicer.env`.
container = core.ContainerArgs(
    name="invoicer",
    image=pulumi.Config().require("image"),
    env=invoicer.env,
    resources=core.ResourceRequirementsArgs(requests={"cpu": "20m", "memory": "64Mi"}, limits={"memory": "128Mi"}),
    security_context=core.SecurityContextArgs(
        run_as_non_root=True,
        allow_privilege_escalation=False,
        read_only_root_filesystem=True,
        capabilities=core.CapabilitiesArgs(drop=["ALL"]),
        seccomp_profile=core.SeccompProfileArgs(type="RuntimeDefault"),
    ),
    volume_mounts=[core.VolumeMountArgs(name="tmp", mount_path="/tmp")],
)
pod = core.PodSpecArgs(
    containers=[container],
    volumes=[core.VolumeArgs(name="tmp", empty_dir=core.EmptyDirVolumeSourceArgs())],
    automount_service_account_token=False,
)
Deployment(
    "invoicer",
    metadata={"name": "invoicer", "namespace": namespace},
    spec=DeploymentSpecArgs(
        selector=LabelSelectorArgs(match_labels=labels),
        template=core.PodTemplateSpecArgs(metadata=ObjectMetaArgs(labels=labels), spec=pod),
    ),
)

pulumi.export("diagram", shop.diagram)
pulumi.export("try_it", f"kubectl -n billing{suffix} exec deployment/invoicer -- python -m app.publish order.paid 42")
