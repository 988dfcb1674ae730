"""The Ingress or HTTPRoute that routes a hostname to a Celery app's web process or Flower."""

from collections.abc import Iterator

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.networking import v1 as networking

from ..engine.inputs import derive, merge_maps, reshape
from ..kubernetes.conditions import SKIP_AWAIT
from ..kubernetes.flows import ANYWHERE, EVERY_NAMESPACE, Addresses, Flow, Namespace, Peer, Pods
from . import health_checks, https
from .deployed_routes import with_plain_http_check
from .plan import AppPlan
from .web import HTTPRoute, Ingress, Server

SERVICE_PORT = 80
_ALL_CLIENTS = (EVERY_NAMESPACE, Addresses((ANYWHERE, "::/0")))
"""A proxy may be a pod, a node or a cloud's load balancer. Some network plugins match no pod by its address."""
_SOLVER_LABELS, _SOLVER_PORT = (("acme.cert-manager.io/http01-solver", "true"),), 8089
"""cert-manager answers HTTP-01 challenges from pods that it starts in the Ingress' namespace."""
_ALB_TARGETS = {"alb.ingress.kubernetes.io/target-type": "ip"}
"""The default target type needs a NodePort Service."""


def allowed_clients(server: Server) -> tuple[Peer, ...]:
    if server.clients is not None:
        return tuple(map(Namespace, server.clients))
    return _ALL_CLIENTS if server.host else ()


def list_solver_flows(plan: AppPlan) -> Iterator[Flow]:
    """Yields the flows to cert-manager's challenge solvers. They are needed only if the app creates its namespace."""
    routes = [server.route for server in plan.servers.values()]
    if plan.create_namespace and any(isinstance(route, Ingress) and route.issuer for route in routes):
        solvers = Pods(plan.namespace, f"{plan.name}-acme-solver", _SOLVER_LABELS)
        yield from (Flow(client, solvers, (_SOLVER_PORT,)) for client in _ALL_CLIENTS)


def declare_route(plan: AppPlan, service: str, server: Server, opts: pulumi.ResourceOptions) -> None:
    if isinstance(server.route, HTTPRoute):
        _declare_http_route(plan, service, server.host, server.route, opts)
    elif ingress := health_checks.ingress_of(server):
        _declare_ingress(plan, service, server.host, ingress, opts)


def _declare_ingress(
    plan: AppPlan, service: str, host: pulumi.Input[str], route: Ingress, opts: pulumi.ResourceOptions
) -> None:
    port = networking.ServiceBackendPortArgs(number=SERVICE_PORT)
    backend = networking.IngressBackendArgs(service=networking.IngressServiceBackendArgs(name=service, port=port))
    paths = [networking.HTTPIngressPathArgs(path="/", path_type="Prefix", backend=backend)]
    spec = networking.IngressSpecArgs(
        ingress_class_name=route.class_name or None,
        tls=[networking.IngressTLSArgs(hosts=[host], secret_name=route.tls_secret or f"{service}-tls")],
        rules=[networking.IngressRuleArgs(host=host, http=networking.HTTPIngressRuleValueArgs(paths=paths))],
    )
    issuer = {"cert-manager.io/cluster-issuer": route.issuer} if route.issuer else {}
    given = merge_maps(issuer, health_checks.class_annotation(route), route.annotations)
    defaults = {} if route.https_only is False else reshape(https.default_annotations, given)
    # Pulumi would wait ten minutes for an address, which some controllers never report. `eco2 doctor` checks it.
    annotations = merge_maps(SKIP_AWAIT, _ALB_TARGETS, defaults, given)
    metadata = plan.build_metadata(service, annotations)
    networking.Ingress(service, with_plain_http_check(route, opts), metadata=metadata, spec=spec)


def _declare_http_route(
    plan: AppPlan, service: str, host: pulumi.Input[str], route: HTTPRoute, opts: pulumi.ResourceOptions
) -> None:
    namespace = derive(lambda known: known.partition("/")[0], route.gateway)
    gateway = derive(lambda known: known.partition("/")[2], route.gateway)
    parent = {"namespace": namespace, "name": gateway, **({"sectionName": route.listener} if route.listener else {})}
    rule = {"backendRefs": [{"name": service, "port": SERVICE_PORT}]}
    spec: dict[str, object] = {"parentRefs": [parent], "hostnames": [host], "rules": [rule]}
    if not route.listener and route.https_only is not False:
        spec["rules"] = [https.REDIRECT_RULE, rule]
        opts = with_plain_http_check(route, opts)
    metadata = plan.build_metadata(service)
    CustomResource(service, "gateway.networking.k8s.io/v1", "HTTPRoute", spec=spec, metadata=metadata, opts=opts)
