"""Installs the operators and a broker with the user's provider. One app has that provider, and one has none."""

import pulumi
import pulumi_kubernetes as k8s
from eco2 import CeleryApp, RabbitMQ, RedisResults

from tests.common.stacks import PINNED

same_cluster = pulumi.Config("kubernetes").require("renderYamlToDirectory")
opts = pulumi.ResourceOptions(provider=k8s.Provider("cluster", kubeconfig="", render_yaml_to_directory=same_cluster))
broker = RabbitMQ("central", cluster=PINNED, opts=opts)
CeleryApp("mail", broker=broker, image="registry.example/mail:1", app="mail:app", results=RedisResults(), opts=opts)
CeleryApp("push", broker=broker, image="registry.example/push:1", app="push:app", results=RedisResults())
