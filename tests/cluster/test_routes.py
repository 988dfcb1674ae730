"""Sends requests to the web process and Flower through Traefik, with both kinds of routes."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.certificates import Authority
from tests.cluster.route_status import wait_for_status
from tests.cluster.shop import Shop
from tests.cluster.traefik_client import AUTHORITY, traefik_client
from tests.common.clients import wait_for
from tests.common.package import UvTool, build_wheel

pytestmark = pytest.mark.long

NAMESPACE = "site"
WEB = "site.example"
FLOWER = "flower.site.example"
ECHO = "wsgiref.simple_server:demo_app"
"""This app answers with the request's headers."""
PROGRAM = """
import eco2, pulumi

eco2.CeleryApp(
    "site",
    broker=eco2.RabbitMQ("mq", cluster=eco2.cluster_from_config()),
    image=pulumi.Config().require("image"),
    app="config.celery:app",
    generated_secrets=["DJANGO_SECRET_KEY"],
    env=dict(DATABASE_URL="sqlite://:memory:"),
    workers=dict(default=eco2.Worker(cpu="50m", pool="solo")),
    web=eco2.Web(["gunicorn", "{echo}", "--bind=:8000"], cpu="50m", {web}),
    flower=eco2.Flower({flower}),
)
"""
INGRESS = 'eco2.Ingress(issuer="acme")'
HTTP_ROUTE = 'eco2.HTTPRoute("traefik/traefik-gateway")'
CHALLENGE = "/.well-known/acme-challenge/token"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Deploys an app without hostnames in a new lab, which replaces the lab of the other tests."""
    base_dir = tmp_path_factory.mktemp("package")
    shop = Shop(UvTool(base_dir, build_wheel(base_dir)))
    shop.package.run_shell("eco2 lab down && eco2 init shop --example django")
    try:
        deploy(shop)
        yield shop
    finally:
        shop.package.run_shell("eco2 lab down")


def deploy(shop: Shop, web: str = "", flower: str = "") -> None:
    shop.edit("stacks/__main__.py", lambda _: PROGRAM.format(echo=ECHO, web=web, flower=flower))
    shop.up()


def expose(shop: Shop, *, web: str, flower: str, clients: list[str] | None) -> None:
    deploy(shop, f"host={WEB!r}, route={web}, {clients=}", f"host={FLOWER!r}, route={flower}, {clients=}")


def assert_both_serve_https(shop: Shop, flower_authority: Path | None = None) -> None:
    page = wait_for_status(shop, f"https://{WEB}/", 200).text
    assert "HTTP_X_FORWARDED_PROTO = 'https'" in page
    assert f"HTTP_HOST = '{WEB}'" in page
    login = ("admin", shop.shell.read_secret(NAMESPACE, "site-flower-login-password")["password"])
    wait_for_status(shop, f"https://{FLOWER}/", 401, flower_authority)
    assert "Flower" in wait_for_status(shop, f"https://{FLOWER}/", 200, flower_authority, auth=login).text


def test_lab_has_no_traefik_without_a_host(shop: Shop) -> None:
    assert not shop.shell.get("pods", namespace="traefik")["items"]
    assert "Traefik" not in shop.output


def test_proxy_outside_of_clients_is_denied(shop: Shop) -> None:
    """This runs before Traefik has any connections to the pods, which a new NetworkPolicy would leave open."""
    expose(shop, web=INGRESS, flower=HTTP_ROUTE, clients=["other-proxy"])
    for host in (WEB, FLOWER):
        wait_for_status(shop, f"https://{host}/", 502)


def test_proxy_among_clients_serves_https(shop: Shop) -> None:
    expose(shop, web=INGRESS, flower=HTTP_ROUTE, clients=["traefik"])
    assert_both_serve_https(shop)
    [printed] = (line for line in shop.output.splitlines() if line.endswith(f"https://{WEB}/"))
    assert "Hello world!" in shop.run_shell(printed)


@pytest.mark.parametrize(
    "headers", [{}, {"X-Forwarded-Proto": "https"}, {"Connection": "Upgrade", "Upgrade": "websocket"}]
)
def test_plain_http_is_refused_or_redirected(shop: Shop, headers: dict[str, str]) -> None:
    wait_for_status(shop, f"http://{WEB}/", 404, headers=headers)
    redirect = wait_for_status(shop, f"http://{FLOWER}/tasks?state=FAILURE", 301, headers=headers)
    assert redirect.headers["Location"] == f"https://{FLOWER}/tasks?state=FAILURE"


def test_http_challenge_reaches_its_solver(shop: Shop) -> None:
    """Creates the pod, Service and Ingress with which cert-manager answers a challenge."""
    web = shop.shell.ready_pods(NAMESPACE, "site-web")[0]["spec"]
    container = {key: web["containers"][0][key] for key in ("name", "image", "securityContext")}
    container["command"] = ["python", "-m", "http.server", "8089"]
    spec = {"containers": [container], "securityContext": web["securityContext"], "terminationGracePeriodSeconds": 1}
    metadata = {"name": "solver", "labels": {"acme.cert-manager.io/http01-solver": "true"}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    shop.shell.kubectl("create", f"-n={NAMESPACE}", "--filename=-", stdin=json.dumps(pod))
    shop.shell.kubectl("expose", f"-n={NAMESPACE}", "pod", "solver", "--port=8089")
    shop.shell.kubectl("create", f"-n={NAMESPACE}", "ingress", "solver", f"--rule={WEB}{CHALLENGE}=solver:8089")
    with traefik_client(WEB, shop.folder / AUTHORITY) as http:
        wait_for("the solver", lambda: "Python" in http.get(f"http://{WEB}{CHALLENGE}").headers.get("Server", ""), 120)
    shop.shell.kubectl("delete", f"-n={NAMESPACE}", "ingress,service,pod", "solver")


def test_routes_can_be_swapped_and_use_own_certificate(shop: Shop, tmp_path: Path) -> None:
    authority = Authority.create(tmp_path / "ca")
    issued = authority.issue(FLOWER)
    files = f"--cert={issued.certificate}", f"--key={issued.key}"
    shop.shell.kubectl("create", f"-n={NAMESPACE}", "secret", "tls", "site-flower-tls", *files)
    expose(shop, web='eco2.HTTPRoute("traefik/traefik-gateway", "websecure")', flower="None", clients=None)
    assert_both_serve_https(shop, authority.certificate)
    for host in (WEB, FLOWER):
        wait_for_status(shop, f"http://{host}/", 404)
