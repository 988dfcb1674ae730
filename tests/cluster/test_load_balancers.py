"""Real Django, nginx and Flower pods pass the cloud load balancers' health checks, and a release's routes survive.

The stack starts on the last release whose routes accept plain HTTP, as they must if TLS ends in front of the proxy.
"""

import json
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.cluster.load_balancers import HealthRequest, alb_request, gke_request, is_served_by_gke
from tests.cluster.route_status import wait_for_status
from tests.cluster.shop import Shop
from tests.common.clients import Json
from tests.common.package import UvTool, build_wheel
from tests.common.releases import RELEASES

pytestmark = pytest.mark.long

RELEASE = RELEASES[3]
PROGRAM = """
broker = eco2.RabbitMQ("mq", cluster=eco2.cluster_from_config())


def declare(name, route, flower=None, settings="config.settings", **web):
    host = f"{name}.example"
    eco2.CeleryApp(
        name,
        broker=broker,
        image=pulumi.Config().require("image"),
        app="config.celery:app",
        generated_secrets=["DJANGO_SECRET_KEY"],
        env=dict(DATABASE_URL="sqlite://:memory:", DJANGO_ALLOWED_HOSTS=host, DJANGO_SETTINGS_MODULE=settings),
        workers=dict(default=eco2.Worker(cpu="20m", pool="solo")),
        web=eco2.Web(
            ["gunicorn", "config.wsgi", "--bind=:8000"], cpu="20m", host=host, route=route, health_path="/", **web
        ),
        flower=flower and eco2.Flower(host=f"flower.{host}", **flower),
    )


gke = eco2.Ingress(class_name="gce")
declare("plain", gke, dict(route=gke, options=["--url-prefix=tasks"]))
"""
UPGRADED_PROGRAM = PROGRAM.replace('class_name="gce"', 'class_name="gce", https_only=True')
OLD_ROUTES = 'declare("old", eco2.Ingress(), dict(route=eco2.HTTPRoute("traefik/traefik-gateway")))'
KEPT_ROUTES = OLD_ROUTES.replace("Ingress()", "Ingress(https_only=False)").replace('y")', 'y", https_only=False)')
NEW_APPS = """
declare("files", gke, settings="config.redirecting", static={"/static/": "/srv/static"})
declare("new", eco2.Ingress(), static={"/static/": "/srv/static"})
"""
OLD_URLS = {"http://old.example/": 200, "http://flower.old.example/": 401}
FROM_PROXY = {"X-Forwarded-For": "192.0.2.7"}


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys the release in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down && eco2 init shop --example django")
    (shop.folder / "config/redirecting.py").write_text("from .settings import *\nSECURE_SSL_REDIRECT = True\n")
    try:
        imports = f"import sys\nsys.path.insert(0, {str(RELEASE.root)!r})\nimport infra as eco2, pulumi"
        deploy(shop, imports, PROGRAM, OLD_ROUTES)
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


@pytest.fixture(scope="module")
def shop(released: Shop) -> Shop:
    deploy(released, "import eco2, pulumi", UPGRADED_PROGRAM, KEPT_ROUTES, NEW_APPS)
    return released


def deploy(shop: Shop, *parts: str) -> None:
    shop.edit("stacks/__main__.py", lambda _: "\n".join(parts))
    shop.up()


def read_objects(shop: Shop, name: str) -> tuple[Json, Json, Json]:
    """Returns the Ingress, the Service and the newest pod of a server."""
    namespace = name.partition("-")[0]
    ingress, service = (
        json.loads(shop.shell.kubectl("get", kind, name, f"-n={namespace}", "-o=json")) for kind in ("ing", "svc")
    )
    pod = max(shop.shell.ready_pods(namespace, name), key=lambda pod: pod["metadata"]["creationTimestamp"])
    return ingress, service, pod


def is_healthy(request: HealthRequest) -> bool:
    return request.send() in request.healthy


def assert_old_routes_serve_http(shop: Shop) -> None:
    for url, status in OLD_URLS.items():
        wait_for_status(shop, url, status)


@pytest.mark.parametrize("name", ["plain-web", "plain-flower"])
def test_release_fails_both_health_checks(released: Shop, name: str) -> None:
    """Shows that the requests can fail."""
    ingress, service, pod = read_objects(released, name)
    assert not is_served_by_gke(ingress, service)
    assert not is_healthy(gke_request(service, pod))
    assert not is_healthy(alb_request(ingress, service, pod))


def test_release_serves_plain_http(released: Shop) -> None:
    assert_old_routes_serve_http(released)


@pytest.mark.parametrize("name", ["plain-web", "plain-flower", "files-web"])
def test_gke_finds_pods_healthy(shop: Shop, name: str) -> None:
    ingress, service, pod = read_objects(shop, name)
    assert is_served_by_gke(ingress, service)
    assert is_healthy(gke_request(service, pod))


@pytest.mark.parametrize(
    ("name", "status"), [("old-web", 400), ("plain-web", 400), ("plain-flower", 200), ("new-web", 200)]
)
def test_alb_finds_pods_healthy(shop: Shop, name: str, status: int) -> None:
    request = alb_request(*read_objects(shop, name))
    assert request.send() == status
    assert status in request.healthy


def test_alb_gates_only_namespaces_whose_checks_are_known(shop: Shop) -> None:
    gated = shop.shell.kubectl("get", "namespaces", "-l=elbv2.k8s.aws/pod-readiness-gate-inject=enabled", "-o=name")
    assert gated.split() == ["namespace/files", "namespace/new", "namespace/plain"]


def test_nginx_hides_its_health_path_from_visitors(shop: Shop) -> None:
    request = alb_request(*read_objects(shop, "new-web"))
    wait_for_status(shop, f"https://new.example{request.path}", 404)
    assert replace(request, headers=request.headers | FROM_PROXY).send() == 404


def test_upgrade_keeps_plain_http_only_on_request(shop: Shop) -> None:
    assert_old_routes_serve_http(shop)
    wait_for_status(shop, "https://new.example/", 200)
    wait_for_status(shop, "http://new.example/", 404)


def test_https_only_closes_deployed_routes(shop: Shop) -> None:
    closed = KEPT_ROUTES.replace("https_only=False", "https_only=True")
    opened = NEW_APPS.replace("Ingress()", "Ingress(https_only=False)")
    deploy(shop, "import eco2, pulumi", UPGRADED_PROGRAM, closed, opened)
    wait_for_status(shop, "http://old.example/", 404)
    wait_for_status(shop, "http://flower.old.example/", 301)
    wait_for_status(shop, "http://new.example/", 200)
