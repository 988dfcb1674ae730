"""Reads objects straight from the API server: a kubectl takes 0.4 s to start, and tests look hundreds of times."""

import ssl
from pathlib import Path

import httpx
import yaml

_KINDS = {
    "/api/v1": "configmaps namespaces nodes persistentvolumeclaims persistentvolumes pods secrets services",
    "/apis/apps/v1": "deployments statefulsets",
    "/apis/batch/v1": "jobs",
    "/apis/monitoring.coreos.com/v1": "prometheusrules servicemonitors",
    "/apis/policy/v1": "poddisruptionbudgets",
    "/apis/postgresql.cnpg.io/v1": "failoverquorums",
    "/apis/rabbitmq.com/v1beta1": "bindings exchanges permissions policies queues rabbitmqclusters users vhosts",
}
_API_OF = {kind: api for api, kinds in _KINDS.items() for kind in kinds.split()}


def api_server(kubeconfig: Path) -> httpx.Client:
    """A client with the rights of the kubeconfig's only user, who has a certificate."""
    config = yaml.safe_load(kubeconfig.read_text())
    [cluster], [user] = ([one[key] for one in config[f"{key}s"]] for key in ("cluster", "user"))
    tls = ssl.create_default_context(cafile=cluster["certificate-authority"])
    tls.load_cert_chain(user["client-certificate"], user["client-key"])
    return httpx.Client(base_url=cluster["server"], verify=tls, timeout=30)


def path_of(kind: str, name: str = "", namespace: str = "") -> str:
    """Of one object, or without a name of all in the namespace, or without that of all in the cluster."""
    within = f"/namespaces/{namespace}" if namespace else ""
    return f"{_API_OF[kind]}{within}/{kind}" + (f"/{name}" if name else "")
