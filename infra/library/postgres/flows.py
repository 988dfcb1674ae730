"""The network connections that PostgreSQL instances and their operator need, independent of any client."""

from collections.abc import Iterable, Iterator
from urllib.parse import urlsplit

import pulumi

from ..engine.inputs import derive
from ..kubernetes.cluster import Cluster
from ..kubernetes.flows import EVERY_NAMESPACE, SERVICE_HOST, Addresses, Flow, Namespace, Peer, Pods
from ..kubernetes.releases import WEBHOOK_PORT
from ..kubernetes.shared import POSTGRES_NAMESPACE
from .backups import Bucket

PORT = 5432
STATUS_PORT = 8000
"""The port on which an instance reports its status to the operator and to the other instances."""
OPERATOR_METRICS_PORT = 8080
_POD_IDENTITY_AGENT, _POD_IDENTITY_PORT = Addresses(("169.254.170.23/32", "fd00:ec2::23/128")), 80
"""Where the EKS Pod Identity agent listens on every node."""

OPERATOR_NAMESPACE = POSTGRES_NAMESPACE
"""The operator's manifest puts its objects there."""
OPERATOR = Pods(OPERATOR_NAMESPACE, "cloudnative-pg", (("app.kubernetes.io/name", "cloudnative-pg"),))


def instance_pods(name: str, namespace: pulumi.Input[str]) -> Pods:
    """Selects the instances, and the pods of the Jobs that prepare their volumes."""
    return Pods(namespace, name, (("cnpg.io/cluster", name),))


def list_instance_flows(cluster: Cluster, pods: Pods, operator: Peer, buckets: Iterable[Bucket]) -> Iterator[Flow]:
    yield Flow(pods, pods, (PORT, STATUS_PORT))
    yield Flow(operator, pods, (STATUS_PORT,))
    yield Flow(pods, Addresses(cluster.api_cidrs), cluster.api_ports)
    yield from dict.fromkeys(flow for bucket in buckets for flow in _list_bucket_flows(pods, bucket))


def list_operator_flows(cluster: Cluster) -> Iterator[Flow]:
    """Yields the operator's flows. It may connect to every namespace whose own policies allow it."""
    api = Addresses(cluster.api_cidrs)
    yield Flow(OPERATOR, api, cluster.api_ports)
    yield Flow(OPERATOR, EVERY_NAMESPACE, (STATUS_PORT,))
    yield Flow(api, OPERATOR, (WEBHOOK_PORT,))
    if cluster.webhook_namespace:
        yield Flow(Namespace(cluster.webhook_namespace), OPERATOR, (WEBHOOK_PORT,))


def _list_bucket_flows(pods: Pods, bucket: Bucket) -> Iterator[Flow]:
    yield Flow(pods, derive(_locate_s3, bucket.endpoint, bucket.cidrs), (derive(_parse_port, bucket.endpoint),))
    if bucket.may_use_pod_identity:
        yield Flow(pods, _POD_IDENTITY_AGENT, (_POD_IDENTITY_PORT,))


def _locate_s3(endpoint: str, cidrs: Iterable[str]) -> Peer:
    service = SERVICE_HOST.fullmatch(urlsplit(endpoint).hostname or "")
    return Namespace(service["namespace"]) if service else Addresses(tuple(cidrs))


def _parse_port(endpoint: str) -> int:
    url = urlsplit(endpoint)
    return url.port or (80 if url.scheme == "http" else 443)
