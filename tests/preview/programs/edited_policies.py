"""Runs an image from an ECR repository that the stack does not create, and patches a vendor's Service."""

from pulumi_kubernetes.core.v1 import ServicePatch

from infra import CeleryApp, RabbitMQ

image = "111122223333.dkr.ecr.eu-west-1.amazonaws.com/eco2-app:1"
CeleryApp("search", broker=RabbitMQ.existing("search", namespace="mq"), image=image, app="search:app")
ServicePatch("vendor", metadata={"name": "vendor", "namespace": "tools"}, spec={"type": "NodePort"})
