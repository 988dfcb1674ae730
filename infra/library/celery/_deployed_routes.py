"""Keeps plain HTTP on a route that already accepts it, because TLS may end in front of its proxy."""

from typing import Any

import pulumi

from .._changes import get_value_at_path
from .._errors import SettingsError
from .._program import has_engine
from ..kubernetes._api import ClusterReadError
from ..kubernetes._hooks import Inputs, create_before_update_hook
from ..kubernetes._live import LiveCluster
from ..kubernetes._providers import provider_of
from . import _https
from .web import HTTPRoute, Ingress

ACCEPTS_HTTP = "eco2.dev/accepts-http"
"""Annotation of a route that has no defaults against plain HTTP."""
_TYPES = {"Ingress": "Ingress.v1.networking.k8s.io", "HTTPRoute": "HTTPRoute.v1.gateway.networking.k8s.io"}
_GUIDE = "See docs/reference/celery.md#routes."


def decide_https_only(
    route: Ingress | HTTPRoute, name: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions
) -> tuple[pulumi.Input[bool], pulumi.ResourceOptions]:
    """Returns whether the route refuses plain HTTP, and the route's options."""
    if route.https_only is not None or not has_engine():
        return route.https_only is not False, opts
    kind = "Ingress" if isinstance(route, Ingress) else "HTTPRoute"
    decision = _decide_from_cluster(kind, name, namespace, provider_of(opts))
    checked = pulumi.ResourceOptions(hooks=create_before_update_hook("eco2-plain-http", _check_http_is_kept))
    return pulumi.Output.from_input(decision), pulumi.ResourceOptions.merge(opts, checked)


async def _decide_from_cluster(
    kind: str, name: str, namespace: pulumi.Input[str], provider: pulumi.ProviderResource | None
) -> bool:
    """Returns True if the route cannot be read. ``_check_http_is_kept`` then protects a deployed one."""
    cluster, known = await LiveCluster.from_provider(provider), await pulumi.Output.from_input(namespace).future()
    if not cluster or not cluster.is_configured or not known:
        return True
    try:
        live = await cluster.get(_TYPES[kind], name, known)
    except ClusterReadError:
        return True
    if not live or not _accepts_http(live):
        return True
    pulumi.log.warn(
        f"The {kind} {name} keeps accepting plain HTTP. To refuse it, pass https_only=True to {kind}(). If TLS ends "
        f"in front of your proxy, pass https_only=False. {_GUIDE}"
    )
    return False


def _accepts_http(route: Inputs) -> bool:
    """Returns whether a deployed route lacks a default against plain HTTP."""
    if route["kind"] == "Ingress":
        annotations = _get_annotations(route)
        return any(key not in annotations for key in _https.default_annotations(annotations))
    has_listener = get_value_at_path(route, "spec.parentRefs[0].sectionName")
    return not has_listener and not get_value_at_path(route, "spec.rules[0].filters")


def _check_http_is_kept(old: Inputs, new: Inputs) -> None:
    annotations = _get_annotations(new)
    if not _accepts_http(old) or not isinstance(annotations, dict) or ACCEPTS_HTTP in annotations:
        return
    kind, name = old["kind"], get_value_at_path(old, "metadata.name")
    message = (
        f"The {kind} {name} was deployed with plain HTTP, and could not be confirmed in the cluster. To keep plain "
        f"HTTP, as you must if TLS ends in front of your proxy, pass https_only=False to {kind}(). To refuse it, pass "
        f"https_only=True. {_GUIDE}"
    )
    # A preview may not know the cluster yet, which the update then reads.
    if not pulumi.runtime.is_dry_run():
        raise SettingsError(message)
    pulumi.log.warn(message)


def _get_annotations(route: Inputs) -> Any:
    return get_value_at_path(route, "metadata.annotations") or {}
