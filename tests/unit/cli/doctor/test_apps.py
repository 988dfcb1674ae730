"""Tests what doctor reports about a Celery app's migration, web process and routes."""

from collections.abc import Iterator
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler

import pytest

from eco2._cli.doctor import apps, command
from eco2._engine.kubectl import Object
from infra.library.celery.pods import WEB_ADDRESS
from infra.library.kubernetes.labels import labels, selector
from tests.common.cli.deployed_cluster import DeployedCluster, ago, terminated_state
from tests.common.servers import LocalServer, QuietServer

TRACEBACK = "Traceback (most recent call last):\n" + '  File "/srv/manage.py", line 10\n' * 40
CAUSE = 'django.db.utils.ProgrammingError: relation "orders" does not exist'


class FakeSite(LocalServer):
    """A web server that responds with ``status``, or closes the connection if that is None."""

    def __init__(self) -> None:
        self.status: int | None = 200
        self.requests: list[tuple[str, str]] = []
        site = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                site.requests.append((self.headers["Host"], self.path))
                if site.status:
                    self.send_response_only(site.status)
                    self.end_headers()

        self.server = QuietServer(("127.0.0.1", 0), Handler)


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeSite]:
    with FakeSite() as running:
        monkeypatch.setattr(apps, "forward_port", lambda *_: nullcontext(f"127.0.0.1:{running.server.server_port}"))
        yield running


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, site: FakeSite) -> DeployedCluster:
    monkeypatch.setattr(command, "check_all", lambda stack, cluster: [])
    world = DeployedCluster()
    world.declare("core/v1:Namespace", "shop")
    world.add("Job", "shop/shop-migrate", {}, {"succeeded": 1})["metadata"]["labels"] = labels("shop", "shop-migrate")
    service = world.add("Service", "shop/shop-web", {"selector": selector("shop", "shop-web")})
    service["metadata"]["annotations"] = {WEB_ADDRESS: "shop.example/health/"}
    world.pod("shop/shop-web-1-a", "shop-web-1", {"pod-template-hash": "1", **labels("shop", "shop-web")})
    return world


def test_doctor_probes_web_app_by_hostname(cluster: DeployedCluster, site: FakeSite) -> None:
    assert {"migration", "web"} <= {finding.subject for finding in cluster.findings()}
    assert site.requests == [("shop.example", "/health/")]
    assert not cluster.problems()


@pytest.mark.parametrize("status", [302, 401, 404])
def test_doctor_accepts_redirect_login_and_404(cluster: DeployedCluster, site: FakeSite, status: int) -> None:
    site.status = status
    assert not cluster.problems()


@pytest.mark.parametrize(
    ("status", "message"), [(500, "status 500"), (400, "ALLOWED_HOSTS"), (None, "does not answer")]
)
def test_doctor_reports_failing_web_process(
    cluster: DeployedCluster, site: FakeSite, status: int | None, message: str
) -> None:
    site.status = status
    cluster.failure("web: shop/shop-web", message, "kubectl -n shop logs deployment/shop-web")


def test_web_process_without_a_ready_pod_is_reported_once(cluster: DeployedCluster, site: FakeSite) -> None:
    cluster.stop("shop-web", terminated_state(3))
    cluster.failure("pods: shop/shop-web", "exit code 3")
    assert not site.requests


def test_doctor_reports_failed_migration_with_log_line(cluster: DeployedCluster) -> None:
    cluster.find("Job", "shop-migrate")["status"] = {"failed": 3, "conditions": [{"type": "Failed", "status": "True"}]}
    cluster.pod("shop/shop-migrate-a", "shop-migrate", labels("shop", "shop-migrate"))
    end = {
        "terminated": terminated_state(1)["terminated"]
        | {"message": f"{TRACEBACK}{CAUSE}\nLINE 1: SELECT * FROM orders\n    ^\n"}
    }
    cluster.stop("shop-migrate", end)["status"]["phase"] = "Failed"
    cause, consequence = cluster.problems()
    assert CAUSE in cause
    assert consequence.startswith("failed  migration: shop/shop-migrate has failed")


def test_running_migration_is_warning(cluster: DeployedCluster) -> None:
    cluster.find("Job", "shop-migrate")["status"] = {"active": 1}
    [line] = cluster.problems()
    assert line.startswith("warning migration: shop/shop-migrate has not finished")


def test_ingress_needs_an_address_and_its_certificate(cluster: DeployedCluster) -> None:
    cluster.add("Ingress", "shop/cm-acme-http-solver-x")
    cluster.declare("networking.k8s.io/v1:Ingress", "shop/shop-web")
    ingress = cluster.add("Ingress", "shop/shop-web", {"tls": [{"secretName": "shop-web-tls"}]}, {"loadBalancer": {}})
    cluster.failure("has no address", "ingress controller")
    ingress["metadata"]["creationTimestamp"] = ago(5)
    assert cluster.problems()[0].startswith("warning route")
    ingress["status"]["loadBalancer"] = {"ingress": [{"ip": "192.0.2.1"}]}
    [line] = cluster.problems()
    assert "lacks the certificate in the Secret shop-web-tls" in line
    ingress["spec"]["ingressClassName"] = "alb"
    assert not cluster.problems()
    ingress["spec"] = {}
    assert not cluster.problems()


def test_route_needs_a_gateway_that_accepts_it(cluster: DeployedCluster) -> None:
    cluster.declare("gateway.networking.k8s.io/v1:HTTPRoute", "shop/shop-web")
    route = cluster.add("HTTPRoute", "shop/shop-web")
    cluster.failure("No Gateway has accepted shop/shop-web")
    accepted: Object = {"type": "Accepted", "status": "False", "reason": "NotAllowedByListeners"}
    parent = {
        "conditions": [accepted],
        "parentRef": {"name": "main"},
        "controllerName": "traefik.io/gateway-controller",
    }
    route["status"] = {"parents": [parent]}
    cluster.failure("is refused by its Gateway: NotAllowedByListeners")
    accepted["status"] = "True"
    assert not cluster.problems()
    parent["controllerName"] = "networking.gke.io/gateway"
    assert "may also serve plain HTTP" in cluster.problems()[0]
    parent["parentRef"] = {"name": "main", "sectionName": "https"}
    assert not cluster.problems()


def test_ingress_on_gke_needs_a_redirect_on_its_http_frontend(cluster: DeployedCluster) -> None:
    cluster.declare("networking.k8s.io/v1:Ingress", "shop/shop-web")
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    metadata = cluster.add("Ingress", "shop/shop-web", {"tls": [{}]}, status)["metadata"]
    metadata["annotations"] = {"ingress.kubernetes.io/forwarding-rule": "k8s2-fr-shop"}
    assert "also serves plain HTTP" in cluster.problems()[0]
    metadata["annotations"]["ingress.kubernetes.io/redirect-url-map"] = "k8s2-rm-shop"
    assert not cluster.problems()


def test_ingress_on_gke_needs_a_healthy_backend(cluster: DeployedCluster) -> None:
    cluster.declare("networking.k8s.io/v1:Ingress", "shop/shop-web")
    metadata = cluster.add("Ingress", "shop/shop-web", {}, {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}})[
        "metadata"
    ]
    metadata["annotations"] = {"ingress.kubernetes.io/backends": '{"k8s1-default":"HEALTHY","k8s1-shop":"UNHEALTHY"}'}
    assert "had no healthy pod" in cluster.problems()[0]
    metadata["annotations"] = {"ingress.kubernetes.io/backends": '{"k8s1-default":"HEALTHY","k8s1-shop":"Unknown"}'}
    assert not cluster.problems()
