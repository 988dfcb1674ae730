"""The health requests that the cloud load balancers derive from a cluster's objects. Neither controller runs here.

GKE follows ingress-gce 1.44: ``IsGCEIngress``, ``maybeEnableNEG``, ``getHTTPProbe`` and ``ApplyProbeSettingsToHC``.
The ALB follows aws-load-balancer-controller 3.8: ``buildTargetGroupSpec`` and the defaults of its model builder.
"""

import json
from collections.abc import Container
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection

from tests.common.clients import Json

_ALB = "alb.ingress.kubernetes.io/"


@dataclass(frozen=True, kw_only=True)
class HealthRequest:
    address: str
    port: int
    path: str
    headers: dict[str, str]
    timeout: int
    healthy: Container[int]

    def send(self) -> int:
        """Returns the status. Like a load balancer, it adds no header and follows no redirect."""
        with closing(HTTPConnection(self.address, self.port, timeout=self.timeout)) as connection:
            connection.putrequest("GET", self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in {**self.headers, "Connection": "close"}.items():
                connection.putheader(name, value)
            connection.endheaders()
            return connection.getresponse().status


def is_served_by_gke(ingress: Json, service: Json) -> bool:
    """Assumes a cluster that does not annotate Services by itself."""
    name = _annotations(ingress).get("kubernetes.io/ingress.class")
    is_gke = name in ("gce", "gce-internal") if name else "ingressClassName" not in ingress["spec"]
    return is_gke and json.loads(_annotations(service).get("cloud.google.com/neg", "{}")).get("ingress", False)


def gke_request(service: Json, pod: Json) -> HealthRequest:
    container, port = _find_serving_port(service, pod)
    probe = container.get("readinessProbe", {})
    get = probe.get("httpGet", {})
    headers = {header["name"]: header["value"] for header in get.get("httpHeaders", ())}
    is_simple = get.get("scheme") == "HTTP" and not get.get("host") and headers.keys() <= {"Host"}
    if not is_simple or get["port"] not in (port["name"], port["containerPort"]):
        probe = {"timeoutSeconds": 15, "periodSeconds": 15}
        get = {"path": "/"}
        headers = {}
    assert probe["timeoutSeconds"] <= probe["periodSeconds"], "Compute Engine rejects a timeout above the interval"
    address = pod["status"]["podIP"]
    return HealthRequest(
        address=address,
        port=port["containerPort"],
        path=get["path"],
        headers={"Host": address, "User-Agent": "GoogleHC/1.0", **headers},
        timeout=probe["timeoutSeconds"],
        healthy=[200],
    )


def alb_request(ingress: Json, service: Json, pod: Json) -> HealthRequest:
    settings = _annotations(ingress) | _annotations(service)
    assert f"{_ALB}healthcheck-port" not in settings
    address = pod["status"]["podIP"]
    port = _find_serving_port(service, pod)[1]["containerPort"]
    first, _, last = settings.get(f"{_ALB}success-codes", "200").partition("-")
    assert 200 <= int(first) <= int(last or first) <= 499, "AWS accepts only success codes from 200 to 499"
    return HealthRequest(
        address=address,
        port=port,
        path=settings.get(f"{_ALB}healthcheck-path", "/"),
        headers={"Host": f"{address}:{port}", "User-Agent": "ELB-HealthChecker/2.0"},
        timeout=5,
        healthy=range(int(first), int(last or first) + 1),
    )


def _find_serving_port(service: Json, pod: Json) -> tuple[Json, Json]:
    [target] = (port["targetPort"] for port in service["spec"]["ports"])
    [found] = (
        (container, port)
        for container in pod["spec"]["containers"]
        for port in container.get("ports", ())
        if target in (port["name"], port["containerPort"])
    )
    return found


def _annotations(obj: Json) -> dict[str, str]:
    return dict(obj["metadata"].get("annotations", {}))
