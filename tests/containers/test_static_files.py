"""Real nginx serves the folders of ``Web.static``, and passes all other requests to the app unchanged."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import httpx
import pytest
from eco2 import SharedVolume, Web

from tests.common.clients import ROOT
from tests.common.infra.celery_app import app
from tests.common.recording import record
from tests.containers.support.pods import Pods

pytestmark = [pytest.mark.long, pytest.mark.privileged]

WEB = "shop-web"
NGINX = "shop-web-nginx"
STATIC = {"/static": "/app/static/", "/media/": "/app/data/public", "/": "/tmp/root"}


@pytest.fixture(scope="module")
def pods(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    web = Web(static=STATIC, health_path="/")
    shared = SharedVolume(["/app/data", "/app/static/uploads"])
    with ExitStack() as cleanup:
        pods = Pods(record(lambda: app(web=web, shared=shared)), tmp_path_factory.mktemp("static"), cleanup)
        pods.load_images(ROOT / "tests" / "data" / "echo")
        pods.start(WEB)
        pods.wait_until_ready(WEB)
        yield pods


@pytest.fixture(scope="module")
def http(pods: Pods) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=pods.url(WEB), timeout=30, trust_env=False) as client:
        yield client


def write(pods: Pods, path: str) -> None:
    pods.podman("exec", pods.container(WEB), "sh", "-c", 'umask 077 && echo written >"$0"', path)


@pytest.mark.parametrize("path", ["/static/site.css", "/static/linked.css?v=2", "/media/default.css"])
def test_image_files_are_served_and_revalidated(http: httpx.Client, path: str) -> None:
    response = http.get(path)
    assert (response.text, response.headers["Content-Type"]) == ("image\n", "text/css")
    assert http.get(path, headers={"If-None-Match": response.headers["ETag"]}).status_code == 304


@pytest.mark.parametrize(
    ("file", "path", "policy"),
    [
        ("/app/static/collected.html", "/static/collected.html", None),
        ("/tmp/root/robots.txt", "/robots.txt", None),
        ("/app/data/public/내 문서.pdf", "/media/내 문서.pdf", None),
        ("/app/data/public/page.HTML", "/media/page.HTML", "sandbox"),
        ("/app/static/uploads/logo.svg", "/static/uploads/logo.svg", "sandbox"),
    ],
)
def test_new_files_are_served_and_uploads_run_no_scripts(pods: Pods, http: httpx.Client, file, path, policy) -> None:
    write(pods, file)
    response = http.get(path)
    assert (response.text, response.headers.get("Content-Security-Policy")) == ("written\n", policy)


@pytest.mark.parametrize(
    "path", ["/media/", "/media/missing", "/media../private", "/media/%2e%2e/private", "/a%2Fb//c?d=%20"]
)
def test_paths_without_a_public_file_reach_the_app(http: httpx.Client, path: str) -> None:
    assert http.get(path).json()["path"] == path


def test_large_upload_and_headers_reach_the_app(http: httpx.Client) -> None:
    sent = {"Host": "shop.example:8443", "X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "https"}
    sent |= {"Cookie": "a" * 20_000}
    received = http.post("/static/site.css", content=bytes(30_000_000), headers=sent).json()
    assert (received["method"], received["length"]) == ("POST", 30_000_000)
    assert received["headers"].items() >= sent.items()


def test_websocket_stays_open_while_nginx_stops(pods: Pods, http: httpx.Client) -> None:
    with socket.create_connection((http.base_url.host, http.base_url.port), timeout=30) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: shop\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
        assert connection.recv(1000).startswith(b"HTTP/1.1 101")
        pods.podman("kill", "--signal=TERM", pods.container(NGINX))
        connection.sendall(b"hello\n")
        assert connection.recv(1000) == b"hello\n"
    assert pods.finish(NGINX) == 0, pods.log(NGINX)
