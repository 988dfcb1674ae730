"""Lets Prometheus scrape an operator whose metrics require HTTPS and a Kubernetes token."""

from typing import Any

import pulumi
from pulumi_kubernetes.core.v1 import Secret, ServiceAccount
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs
from pulumi_kubernetes.rbac import v1 as rbac

from ..kubernetes.labels import labels, metadata_of
from ..kubernetes.releases import Certificate

_COMPONENT = "metrics-reader"


def declare_reader(job: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions) -> Secret:
    """Declares a ServiceAccount that may only get ``/metrics``, and returns the Secret with its token.

    This works with any Prometheus, and Prometheus does not have to send its own, more powerful token to the operator.
    """
    name = _reader_name(job)
    metadata = metadata_of(name, namespace, job, _COMPONENT)
    account = ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=opts)
    cluster_wide = ObjectMetaArgs(name=name, labels=labels(job, _COMPONENT))
    rule = rbac.PolicyRuleArgs(non_resource_urls=["/metrics"], verbs=["get"])
    role = rbac.ClusterRole(name, metadata=cluster_wide, rules=[rule], opts=opts)
    after = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[account, role]))
    rbac.ClusterRoleBinding(
        name,
        metadata=cluster_wide,
        role_ref=rbac.RoleRefArgs(api_group="rbac.authorization.k8s.io", kind="ClusterRole", name=name),
        subjects=[rbac.SubjectArgs(kind="ServiceAccount", name=name, namespace=namespace)],
        opts=after,
    )
    token_metadata = metadata_of(name, namespace, job, _COMPONENT, {"kubernetes.io/service-account.name": name})
    return Secret(name, metadata=token_metadata, type="kubernetes.io/service-account-token", opts=after)


def endpoint_settings(job: str, certificate: Certificate | None) -> dict[str, Any]:
    """Returns a ServiceMonitor endpoint's settings. Without cert-manager there is no CA, so TLS is not verified."""
    tls: dict[str, Any] = {"insecureSkipVerify": True}
    if certificate:
        tls = {"ca": {"secret": {"name": certificate.secret, "key": "ca.crt"}}, "serverName": certificate.hostname}
    credentials = {"name": _reader_name(job), "key": "token"}
    return {"scheme": "https", "tlsConfig": tls, "authorization": {"type": "Bearer", "credentials": credentials}}


def _reader_name(job: str) -> str:
    return f"eco2-{job}-{_COMPONENT}"
