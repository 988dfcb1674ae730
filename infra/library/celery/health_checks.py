"""Makes the health checks of AWS' and GKE's load balancers succeed for a ready web process or Flower.

An ALB takes its request from annotations, and always sends the pod's IP address as the host. GKE copies the readiness
probe of the serving port if that is an HTTP probe with no header other than ``Host``, and accepts only status 200.

The path is ``health_path``, or ``NGINX_PATH`` with ``static``, or ``/`` without a ``health_path``. For Flower, it is
``/healthcheck``, below its ``--url-prefix``.
"""

from collections.abc import Collection, Iterable
from typing import TypeVar

import pulumi

from ..engine.inputs import InputMap, derive, merge_maps, reshape
from ..kubernetes.readiness_gates import READINESS_GATE_LABELS
from .https import ALB
from .web import Ingress, Server, Web

T = TypeVar("T")

NGINX_PATH = "/.eco2/health"
"""nginx passes a request for this path to ``health_path``, with the headers that a load balancer cannot send."""
_CLASS = "kubernetes.io/ingress.class"
_GKE_CLASSES = ("gce", "gce-internal", "gce-regional-external")
_POD_ENDPOINTS_ON_GKE = {"cloud.google.com/neg": '{"ingress":true}'}
"""GKE refuses a ClusterIP Service without this annotation, and adds it by itself only on some clusters."""
_ALB_REQUEST_SETTINGS = ("healthcheck-path", "healthcheck-port", "success-codes", "backend-protocol-version")
_ALB_SUCCESS_CODES = "200-499"
"""Django answers 400 to an IP address. The controller registers only pods whose own probes succeed."""


def ingress_of(server: Server) -> Ingress | None:
    route = server.route or Ingress()
    return route if server.host and isinstance(route, Ingress) else None


def choose_for_gke(server: Server, on_gke: T, elsewhere: T) -> pulumi.Input[T]:
    """Returns ``on_gke`` if the server's Ingress names one of GKE's classes.

    An Ingress without a class can be on any cluster, where a probe that suits GKE could keep a working pod unready.
    """
    if not (route := ingress_of(server)):
        return elsewhere
    name = route.class_name or reshape(lambda given: given.get(_CLASS), route.annotations)
    return reshape(lambda known: on_gke if known in _GKE_CLASSES else elsewhere, name)


def class_annotation(route: Ingress) -> InputMap[str]:
    """GKE ignores an Ingress that names its class only in the spec."""
    return derive(lambda name: {_CLASS: name} if name in _GKE_CLASSES else {}, route.class_name)


def service_annotations(server: Server, path: pulumi.Input[str]) -> InputMap[str]:
    """Returns the annotations of the server's Service.

    The ALB's check is set here and not on the Ingress, which changes only after new pods have passed their gates.
    """
    if not (route := ingress_of(server)):
        return {}
    check = {f"{ALB}healthcheck-path": path, f"{ALB}success-codes": _ALB_SUCCESS_CODES}
    # The Service's annotations would override those of the Ingress.
    for_alb = reshape(lambda given: {} if _has_own_alb_check(given) else check, route.annotations)
    return merge_maps(for_alb, choose_for_gke(server, _POD_ENDPOINTS_ON_GKE, {}))


def namespace_labels(servers: Iterable[Server]) -> dict[str, pulumi.Input[str]]:
    """Returns the labels that keep a new pod unready until the ALB finds it healthy.

    They apply to the whole namespace, so every exposed server must have our check. One that fails would stall updates.
    """
    routes = [ingress_of(server) for server in servers if server.host]
    annotations = [route.annotations for route in routes if route]
    if not routes or None in routes:
        return {}
    value = reshape(lambda *given: "" if any(map(_has_own_alb_check, given)) else "enabled", *annotations)
    return dict.fromkeys(READINESS_GATE_LABELS, value) if value else {}


def warn_if_gke_lacks_path(name: str, web: Web) -> None:
    def warn(is_on_gke: bool) -> None:
        if is_on_gke:
            pulumi.log.warn(
                f"{name} has no health_path, so GKE's load balancer requests / by IP address and needs status 200. "
                "Set Web(health_path=...): see docs/reference/celery.md#cloud-load-balancers."
            )

    if not web.health_path:
        derive(warn, choose_for_gke(web, on_gke=True, elsewhere=False))


def _has_own_alb_check(given: Collection[str]) -> bool:
    return any(f"{ALB}{setting}" in given for setting in _ALB_REQUEST_SETTINGS)
