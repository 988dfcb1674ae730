"""Keeps plain HTTP on a route that already accepts it, because TLS may end in front of its proxy."""

from contextlib import suppress
from typing import Any

import grpc
import pulumi
from google.protobuf.json_format import MessageToDict

from .._changes import get_value_at_path
from .._errors import SettingsError
from .._program import has_engine
from .._state import read_state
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
    decision = _decide_from_deployment(kind, name, namespace, provider_of(opts))
    checked = pulumi.ResourceOptions(hooks=create_before_update_hook("eco2-plain-http", _check_http_is_kept))
    return pulumi.Output.from_input(decision), pulumi.ResourceOptions.merge(opts, checked)


async def _decide_from_deployment(
    kind: str, name: str, namespace: pulumi.Input[str], provider: pulumi.ProviderResource | None
) -> bool:
    """Returns True if the route cannot be read. ``_check_http_is_kept`` then protects a deployed one."""
    known = await pulumi.Output.from_input(namespace).future()
    deployed = await _read_route(kind, name, known, provider) if known else []
    if not deployed or not all(map(_accepts_http, deployed)):
        return True
    pulumi.log.warn(
        f"The {kind} {name} keeps accepting plain HTTP. To refuse it, pass https_only=True to {kind}(). If TLS ends "
        f"in front of your proxy, pass https_only=False. {_GUIDE}"
    )
    return False


async def _read_route(kind: str, name: str, namespace: str, provider: pulumi.ProviderResource | None) -> list[Inputs]:
    """Returns the cluster's route. Without access to the cluster, it returns those of that name in the state."""
    if (cluster := await LiveCluster.from_provider(provider)) and cluster.is_configured:
        with suppress(ClusterReadError):
            live = await cluster.get(_TYPES[kind], name, namespace)
            return [live] if live else []
    with suppress(grpc.RpcError):
        state = await read_state()
        routes = (MessageToDict(found["outputs"]) for found in state.values() if found["type"].endswith(f":{kind}"))
        return [route for route in routes if _get_location(route) == (namespace, name)]
    return []


def _get_location(route: Inputs) -> tuple[object, object]:
    return get_value_at_path(route, "metadata.namespace"), get_value_at_path(route, "metadata.name")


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
    kind = old["kind"]
    name = get_value_at_path(old, "metadata.name")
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
