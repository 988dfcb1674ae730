"""Requires a decision about a route that was deployed with plain HTTP, because TLS may end in front of its proxy."""

import pulumi

from ..engine.errors import SettingsError
from ..kubernetes.changes import get_value_at_path
from ..kubernetes.hooks import Inputs, create_before_update_hook
from . import https
from .web import HTTPRoute, Ingress


def with_plain_http_check(route: Ingress | HTTPRoute, opts: pulumi.ResourceOptions) -> pulumi.ResourceOptions:
    if route.https_only is not None:
        return opts
    checked = pulumi.ResourceOptions(hooks=create_before_update_hook("eco2-plain-http", _require_decision))
    return pulumi.ResourceOptions.merge(opts, checked)


def _require_decision(old: Inputs, _new: Inputs) -> None:
    if _accepts_http(old):
        kind = old["kind"]
        raise SettingsError(
            f"The {kind} {get_value_at_path(old, 'metadata.name')} was deployed with plain HTTP. To refuse it, pass "
            f"route={kind}(..., https_only=True). To keep it, as you must if TLS ends in front of your proxy, pass "
            "https_only=False. See docs/reference/celery.md#keep-plain-http."
        )


def _accepts_http(route: Inputs) -> bool:
    """Returns whether a deployed route lacks a default against plain HTTP."""
    if route["kind"] == "Ingress":
        annotations = get_value_at_path(route, "metadata.annotations") or {}
        return any(key not in annotations for key in https.default_annotations(annotations))
    has_listener = get_value_at_path(route, "spec.parentRefs[0].sectionName")
    return not has_listener and not get_value_at_path(route, "spec.rules[0].filters")
