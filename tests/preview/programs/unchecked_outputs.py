"""Passes Outputs that version 0.1.0 deployed unchecked: an image tagged latest, a toleration and a bucket."""

import pulumi
from pulumi_kubernetes.core.v1 import ConfigMap

from infra import Backups, Bucket, CeleryApp, Pod, PostgreSQL, RabbitMQ

platform = ConfigMap("platform", data={"registry": "registry.example", "taint": "batch", "bucket": "backups"}).data
CeleryApp(
    "reports",
    broker=RabbitMQ.existing("reports", namespace="mq"),
    image=pulumi.Output.concat(platform["registry"], "/reports:latest"),
    app="reports:app",
    env={"REGISTRY": platform["registry"], "FORMATTED": f"{platform['registry']}"},
    pod=Pod(tolerations=[{"key": platform["taint"], "operator": "Exists"}]),
)
PostgreSQL(
    "archive",
    password=pulumi.Output.secret("not-a-real-password"),
    backups=Backups(bucket=Bucket(url=pulumi.Output.concat("s3://", platform["bucket"], "/team+reports"))),
    install_operator=False,
)
