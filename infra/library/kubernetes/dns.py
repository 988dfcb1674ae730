"""The hostnames of Services, and the resolver options of the pods."""

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.inputs import derive

_TIMEOUT_SECONDS = 2
"""A query to a dead DNS pod costs glibc two timeouts, because it retries once from the same port, and musl one. The
default is 5 s. With 1 s, musl could not resolve a name whose upstream server needs more than a second."""


def build_dns_config(*flags: str) -> core.PodDNSConfigArgs:
    """Returns the options that Kubernetes merges into a pod's resolv.conf. ``flags`` are further ones without a value.

    ``ndots`` keeps its default of 5. With less, ``NAME.NAMESPACE.svc`` would first be sent to the upstream servers.
    """
    timeout = core.PodDNSConfigOptionArgs(name="timeout", value=str(_TIMEOUT_SECONDS))
    return core.PodDNSConfigArgs(options=[timeout, *(core.PodDNSConfigOptionArgs(name=flag) for flag in flags)])


def service_host(name: pulumi.Input[str], namespace: pulumi.Input[str]) -> pulumi.Input[str]:
    """Returns a Service's hostname within the cluster."""
    return derive("{}.{}.svc".format, name, namespace)
