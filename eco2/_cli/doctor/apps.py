"""Checks the migration, the web process and the routes of each Celery app in a stack."""

from collections.abc import Iterator
from http import HTTPStatus

import httpx

from eco2._cli.doctor.remedies import describe_command, update_command
from eco2._cli.doctor.snapshot import ClusterSnapshot
from eco2._cli.findings import Finding, failed_finding, ok_finding, quote_message, warning_finding
from eco2._cli.port_forward import forward_port
from eco2._cli.stack import Stack
from eco2._engine.kubectl import (
    ClusterClient,
    ClusterError,
    Object,
    is_ready,
    is_true,
    labels_of,
    name_of,
    namespace_of,
    namespaced_name,
)
from infra.library.celery.pods import WEB_ADDRESS
from infra.library.kubernetes.job import SKIP

_ANSWER_SECONDS = 20
_ADDRESS_SECONDS = 180
"""A load balancer may take this long to get an address."""
_REDIRECTING_GATEWAYS = ("traefik.io/", "gateway.envoyproxy.io/", "istio.io/")
"""These controllers set X-Forwarded-Proto before they choose a rule, which the redirect to HTTPS relies on."""
_GKE_HTTP_FRONTEND = "ingress.kubernetes.io/forwarding-rule"
_GKE_REDIRECT = "ingress.kubernetes.io/redirect-url-map"
_GKE_BACKENDS = "ingress.kubernetes.io/backends"
"""GKE reports the parts of its load balancer in these annotations."""


def check_apps(stack: Stack, cluster: ClusterClient, snapshot: ClusterSnapshot) -> Iterator[Finding]:
    yield from (_check_migration(stack, job) for job in snapshot.objects_of_kind("Job") if _is_migration(job))
    for service in snapshot.objects_of_kind("Service"):
        if WEB_ADDRESS in service["metadata"].get("annotations", {}) and _has_ready_pod(snapshot, service):
            yield _check_web(cluster, service)
    for route in snapshot.objects_of_kind("Ingress", "HTTPRoute"):
        # cert-manager creates routes of its own in the app's namespace.
        if namespaced_name(route) in stack.list_object_names(route["kind"]):
            yield (
                _check_ingress(cluster, snapshot, route)
                if route["kind"] == "Ingress"
                else _check_http_route(snapshot, route)
            )


def _is_migration(job: Object) -> bool:
    labels = labels_of(job)
    return labels.get("app.kubernetes.io/component") == f"{labels.get('app.kubernetes.io/name')}-migrate"


def _is_skipped(job: Object) -> bool:
    containers = job["spec"].get("template", {}).get("spec", {}).get("containers", ())
    return any(container.get("command") == SKIP for container in containers)


def _check_migration(stack: Stack, job: Object) -> Finding:
    logs = f"kubectl -n {namespace_of(job)} logs job/{name_of(job)}"
    if job["status"].get("succeeded"):
        if _is_skipped(job):
            return ok_finding("migration", f"{namespaced_name(job)} was skipped, as usual after a rollback.")
        return ok_finding("migration", f"{namespaced_name(job)} has succeeded.")
    if is_true(job, "Failed"):
        text = (
            f"{namespaced_name(job)} has failed, so no pod of the new version has started. Fix the cause, "
            "and update again."
        )
        return failed_finding("migration", text, command=update_command(stack))
    return warning_finding(
        "migration", f"{namespaced_name(job)} has not finished. The new version waits for it.", command=logs
    )


def _has_ready_pod(snapshot: ClusterSnapshot, service: Object) -> bool:
    """Returns whether the Service has a ready pod. If it has none, the pod check has already reported why."""
    selector = service["spec"]["selector"].items()
    service_pods = (pod for pod in snapshot.objects_of_kind("Pod") if namespace_of(pod) == namespace_of(service))
    return any(is_ready(pod) and selector <= labels_of(pod).items() for pod in service_pods)


def _check_web(cluster: ClusterClient, service: Object) -> Finding:
    host, _, page = service["metadata"]["annotations"][WEB_ADDRESS].partition("/")
    asked = f"GET /{page} for the host {host}"
    logs = f"kubectl -n {namespace_of(service)} logs deployment/{name_of(service)}"
    try:
        with forward_port(cluster, service) as address:
            status = _probe_status(f"http://{address}/{page}", host)
    except ClusterError as error:
        return warning_finding("web", f"{namespaced_name(service)} could not be checked. {error}")
    except httpx.HTTPError as error:
        text = (
            f"{namespaced_name(service)} does not answer {asked}: {quote_message(str(error) or type(error).__name__)}"
        )
        return failed_finding("web", text, command=logs)
    text = f"{namespaced_name(service)} answers {asked} with status {status}."
    if status == HTTPStatus.BAD_REQUEST:
        state = warning_finding if host == "localhost" else failed_finding
        return state("web", f"{text} Add {host} to the app's allowed hosts (Django's ALLOWED_HOSTS).", command=logs)
    return (
        failed_finding("web", text, command=logs)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR
        else ok_finding("web", text)
    )


def _probe_status(url: str, host: str) -> int:
    """Sends the same headers as the pod's probes, and reads no body."""
    headers = {"Host": host, "X-Forwarded-Proto": "https"}
    with httpx.stream("GET", url, headers=headers, timeout=_ANSWER_SECONDS, trust_env=False) as response:
        return response.status_code


def _check_ingress(cluster: ClusterClient, snapshot: ClusterSnapshot, ingress: Object) -> Finding:
    title = f"The Ingress {namespaced_name(ingress)}"
    addresses = ingress.get("status", {}).get("loadBalancer", {}).get("ingress")
    if not addresses:
        state = failed_finding if snapshot.age_in_seconds(ingress) > _ADDRESS_SECONDS else warning_finding
        text = f"{title} has no address. Install an ingress controller, or name its class in Ingress(class_name=...)."
        return state("route", text, command=describe_command(ingress))
    annotations = ingress["metadata"].get("annotations", {})
    if '"UNHEALTHY"' in annotations.get(_GKE_BACKENDS, ""):
        # GKE refreshes this annotation only every few minutes.
        text = (
            f"{title} had no healthy pod when GKE last reported. Set Ingress(class_name=...) and Web(health_path=...): "
            "see docs/reference/celery.md#cloud-load-balancers."
        )
        return warning_finding("route", text, command=describe_command(ingress))
    # A load balancer of the class alb takes its certificate from AWS Certificate Manager.
    needs_secrets = ingress["spec"].get("ingressClassName") != "alb"
    for secret in filter(None, (tls.get("secretName") for tls in ingress["spec"].get("tls", ()))):
        if needs_secrets and (problem := _find_secret_problem(cluster, namespace_of(ingress), secret)):
            return warning_finding("route", f"{title} {problem}", command=describe_command(ingress))
    if ingress["spec"].get("tls") and _GKE_HTTP_FRONTEND in annotations and _GKE_REDIRECT not in annotations:
        text = f"{title} also serves plain HTTP. Add a FrontendConfig: see docs/reference/celery.md#routes."
        return warning_finding("route", text, command=describe_command(ingress))
    return ok_finding("route", f"{title} has the address {addresses[0].get('hostname') or addresses[0].get('ip')}.")


def _find_secret_problem(cluster: ClusterClient, namespace: str, name: str) -> str:
    """Returns the end of a sentence about the Ingress, or "" if the Secret exists."""
    try:
        found = cluster.run("get", "secret", name, f"--namespace={namespace}", "--ignore-not-found", "--output=name")
    except ClusterError as error:
        return f"needs a certificate in the Secret {name}, which could not be checked. {error}"
    return "" if found else f"lacks the certificate in the Secret {name}. Create it, or set Ingress(issuer=...)."


def _check_http_route(snapshot: ClusterSnapshot, route: Object) -> Finding:
    title = f"The HTTPRoute {namespaced_name(route)}"
    conditions = [entry for parent in route.get("status", {}).get("parents", ()) for entry in parent["conditions"]]
    if refusals := [
        entry for entry in conditions if entry["type"] in ("Accepted", "ResolvedRefs") and entry["status"] != "True"
    ]:
        reason = quote_message(refusals[0].get("message") or refusals[0]["reason"])
        return failed_finding("route", f"{title} is refused by its Gateway: {reason}", command=describe_command(route))
    if not any(entry["type"] == "Accepted" for entry in conditions):
        state = failed_finding if snapshot.age_in_seconds(route) > _ADDRESS_SECONDS else warning_finding
        return state(
            "route",
            f"No Gateway has accepted {namespaced_name(route)}. Check the Gateway's name.",
            command=describe_command(route),
        )
    if any(map(_may_serve_plain_http, route["status"]["parents"])):
        text = f"{title} may also serve plain HTTP. Name the Gateway's HTTPS listener in HTTPRoute(listener=...)."
        return warning_finding("route", text, command=describe_command(route))
    return ok_finding("route", f"{title} is accepted by its Gateway.")


def _may_serve_plain_http(parent: Object) -> bool:
    selects_listener = parent["parentRef"].keys() & {"sectionName", "port"}
    return not selects_listener and not parent["controllerName"].startswith(_REDIRECTING_GATEWAYS)
