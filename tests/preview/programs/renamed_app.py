"""Renames a broker and an app within the user's own component. The app's alias is a URN."""

import os

import pulumi
from eco2 import Beat, CeleryApp, RabbitMQ

suffix = os.environ["SUFFIX"]
team = pulumi.ComponentResource("acme:index:Team", "billing")
former_app = f"urn:pulumi:{pulumi.get_stack()}::{pulumi.get_project()}::acme:index:Team$eco2:celery:CeleryApp::invoices"

broker = RabbitMQ(
    f"bus{suffix}",
    install_operators=False,
    opts=pulumi.ResourceOptions(parent=team, aliases=[pulumi.Alias(name="bus")] if suffix else []),
)
app = CeleryApp(
    f"invoices{suffix}",
    broker=broker,
    image="registry.example/invoices:1",
    app="invoices:app",
    beat=Beat(),
    opts=pulumi.ResourceOptions(parent=team, aliases=[former_app] if suffix else []),
)
pulumi.export("renamed_app", [broker.host, app.namespace, app.vhost])
