"""Pulumi's type tokens that several modules use."""

CONFIG_MAP = "kubernetes:core/v1:ConfigMap"
DEPLOYMENT = "kubernetes:apps/v1:Deployment"
JOB = "kubernetes:batch/v1:Job"
NAMESPACE = "kubernetes:core/v1:Namespace"
SECRET = "kubernetes:core/v1:Secret"
STATEFUL_SET = "kubernetes:apps/v1:StatefulSet"

RABBITMQ_CLUSTER = "kubernetes:rabbitmq.com/v1beta1:RabbitmqCluster"
RABBITMQ_PREFIX = "kubernetes:rabbitmq.com/"
"""Begins the type of each custom resource of the RabbitMQ operators."""

BROKER = "eco2:rabbitmq:Broker"
OPERATOR = "eco2:operators:Operator"
