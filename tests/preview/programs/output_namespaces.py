"""Takes a namespace and a size from another resource, and has a second cluster."""

import pulumi
import pulumi_kubernetes as k8s
from eco2 import Redis

tenant = k8s.core.v1.ConfigMap("tenant", data={"namespace": "sessions", "storage": "4Gi"}).data
overseas = k8s.Provider("overseas", kubeconfig="", render_yaml_to_directory="overseas")
for name, provider in (("sessions", None), ("sessions-overseas", overseas)):
    opts = pulumi.ResourceOptions(provider=provider)
    store = Redis(name, namespace=tenant["namespace"], storage=tenant["storage"], opts=opts)
    pulumi.export(name, store.host)
