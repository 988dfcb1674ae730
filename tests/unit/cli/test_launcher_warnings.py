"""Tests how deploy, rollback and doctor report the warnings of a CeleryApp's launcher."""

import json
from collections.abc import Iterator
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler
from unittest.mock import Mock

import pytest

from eco2._base.errors import CliError
from eco2._cli import launcher_warnings
from eco2._cli.release.outcome import announce
from eco2._cli.stack import CELERY_APP
from eco2._engine.kubectl import Forbidden, Object
from eco2._engine.state import State
from infra.library.engine.resource_types import DEPLOYMENT
from infra.library.kubernetes.labels import labels
from tests.common.cli.clusters import READY, k8s_object
from tests.common.servers import LocalServer, QuietServer

ROUTE = "task_routes['shop.*'] names the queue 'old', which has no workers: add it to a Worker, or sends to it fail."
VARIABLES = [{"name": "ECO2_PROBES_PORT", "value": "9001"}, {"name": "ECO2_LONGEST_TASK_SECONDS", "value": "60"}]


class App(LocalServer):
    """Two workers. Every launcher serves ``answer``."""

    def __init__(self) -> None:
        self.answer: Object = {"warnings": [], "unroutable": {}}
        self.objects: list[Object] = []
        self.pods = [self.add_version(name, 2) for name in ("mail", "reports")]
        self.cluster = Mock(fetch=Mock(return_value=self.objects), run=Mock(return_value=""))
        self.forward = Mock(side_effect=lambda *_: nullcontext(f"127.0.0.1:{self.server.server_port}"))
        app = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(json.dumps(app.answer).encode())

        self.server = QuietServer(("127.0.0.1", 0), Handler)

    def add_version(self, deployment: str, revision: int) -> Object:
        name = f"{deployment}-{revision}"
        version = k8s_object(name, "shop", annotations={"deployment.kubernetes.io/revision": str(revision)})
        version["metadata"]["ownerReferences"] = [{"kind": "Deployment", "name": deployment}]
        pod = k8s_object(f"{name}-a", "shop", spec={"containers": [{"env": VARIABLES}]}, status=READY)
        pod["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": name}]
        self.objects[:0] = [version, pod]
        return pod

    def announce(self) -> None:
        common = {"urn": f"{CELERY_APP}${DEPLOYMENT}", "type": DEPLOYMENT, "provider": ""}
        outputs = (k8s_object(name, "shop", labels("shop", name)) for name in ("mail", "reports"))
        state = State(tuple(common | {"outputs": deployment} for deployment in outputs))
        stack = Mock(clusters=Mock(of_provider=lambda _: self.cluster))
        announce(stack, state, "Deployed shop:2", remedy="Deploy again.")


@pytest.fixture
def app(monkeypatch: pytest.MonkeyPatch) -> Iterator[App]:
    with App() as running:
        monkeypatch.setattr(launcher_warnings, "forward_pod_port", running.forward)
        yield running


def read_warnings(app: App, capsys: pytest.CaptureFixture[str]) -> str:
    app.announce()
    warnings, _, last = capsys.readouterr().out.rstrip().rpartition("\n")
    assert last == "Deployed shop:2, but with the warnings above."
    return warnings


def test_only_pods_of_the_newest_version_are_asked(app, capsys) -> None:
    app.add_version("mail", 1)
    app.announce()
    assert capsys.readouterr().out == "Deployed shop:2.\n"
    assert {call.args[1]["metadata"]["name"] for call in app.forward.mock_calls} == {"mail-2-a", "reports-2-a"}


def test_warning_of_several_pods_is_shown_once(app, capsys) -> None:
    app.answer["warnings"] = [ROUTE]
    assert read_warnings(app, capsys) == f"warning celery: shop/shop: {ROUTE}"


def test_unroutable_task_fails_the_release(app, capsys) -> None:
    app.answer["unroutable"] = {f"shop.task{number}": "old" for number in range(7)}
    with pytest.raises(CliError, match=r"cannot send some of its tasks\. Deploy again"):
        app.announce()
    [line] = capsys.readouterr().out.splitlines()
    assert "shop.task4 and 2 more. No Worker consumes 'old'." in line


def test_unreachable_launcher_is_read_from_the_start_of_its_log(app, capsys) -> None:
    app.forward.side_effect = Forbidden("It is forbidden.")
    app.cluster.run.return_value = f'[12:00: WARNING/MainProcess] {ROUTE}\n{{"message": "{ROUTE}", "level": 30}}\n'
    warnings = read_warnings(app, capsys)
    assert warnings.count(f"{ROUTE}\n") == 1
    assert "could not all be read" in warnings
    assert "--limit-bytes=262144" in app.cluster.run.call_args.args


@pytest.mark.parametrize("denied", ["pods", "port-forward and logs"])
def test_missing_permission_is_reported(app, capsys, denied) -> None:
    for call in [app.cluster.fetch] if denied == "pods" else [app.forward, app.cluster.run]:
        call.side_effect = Forbidden("It is forbidden.")
    assert "It is forbidden." in read_warnings(app, capsys)


def test_app_without_a_running_worker_is_reported_as_unchecked(app, capsys) -> None:
    app.pods[0]["status"] = {}
    app.pods[1]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert "were not checked, because it has no ready worker" in read_warnings(app, capsys)


def test_files_that_the_init_container_has_skipped_are_shown(app, capsys) -> None:
    app.pods[0]["spec"]["initContainers"] = [{"name": "copy-files"}]
    line = "Skipped /srv/{}, which this user cannot read. Set Pod(uid=...) to the image's user.\n"
    app.cluster.run.return_value = "".join(map(line.format, range(100)))
    assert read_warnings(app, capsys).count("Skipped /srv/") == 5
