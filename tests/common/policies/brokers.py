"""A broker for the tests of policies."""

from policies.rules.availability import HOSTNAME
from policies.rules.brokers import REQUIRED
from tests.common.policies.pack import kubernetes

BROKER_SELECTOR = {"matchLabels": {"app.kubernetes.io/name": "broker"}}
CLUSTER = kubernetes(
    "RabbitmqCluster",
    "broker",
    {
        "replicas": 3,
        "image": "rabbitmq:4.1.1",
        "resources": {"requests": {"memory": "2Gi"}, "limits": {"memory": "2Gi"}},
        "persistence": {"storageClassName": "gp3"},
        "rabbitmq": {
            "additionalConfig": "cluster_partition_handling = pause_minority\nconsumer_timeout = 1800000\n",
        },
        "tolerations": [{"key": "domain", "operator": "Equal", "value": "data", "effect": "NoSchedule"}],
        "affinity": {
            "podAntiAffinity": {REQUIRED: [{"topologyKey": HOSTNAME, "labelSelector": BROKER_SELECTOR}]},
            "nodeAffinity": {
                REQUIRED: {
                    "nodeSelectorTerms": [
                        {"matchExpressions": [{"key": "domain", "operator": "In", "values": ["data"]}]}
                    ]
                }
            },
        },
    },
)
