"""Protects an app with a publisher, and lets the user's own resource depend on them."""

import pulumi
from eco2 import CeleryApp, RabbitMQ, Worker
from pulumi_kubernetes.core.v1 import ConfigMap

app = CeleryApp(
    "ledger",
    namespace="finance",
    broker=RabbitMQ.existing("ledger", namespace="mq", network_policies=True),
    image="registry.example/ledger:1",
    app="ledger:app",
    workers={"postings": Worker(queues=["postings", "audit"], replicas=2)},
    secret_env={"TOKEN": pulumi.Output.secret("not-a-real-token")},
    opts=pulumi.ResourceOptions(protect=True),
)
publisher = app.publisher("api", namespace="frontend", labels={"app": "api"})
ConfigMap("api", data={"secret": publisher.secret_name}, opts=pulumi.ResourceOptions(depends_on=list(publisher.needs)))
pulumi.export("protected_app", [app.vhost, publisher.secret_name])
