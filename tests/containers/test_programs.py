"""Real client programs submit scans with their default settings."""

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.common.clients import ROOT, ModelControl, Scans
from tests.common.raw_http import raw_connection

pytestmark = pytest.mark.long

PHOTO = ROOT / "tests" / "data" / "can.jpg"
JAVA = """
import java.net.URI;
import java.net.http.*;

class Ask {
    public static void main(String[] words) throws Exception {
        var client = HttpClient.newHttpClient();
        for (var time = 0; time < 2; time++) {
            var document = HttpRequest.BodyPublishers.ofString("{\\"image_url\\": \\"https://example.com/can.jpg\\"}");
            var request = HttpRequest.newBuilder(URI.create(words[0])).POST(document)
                .header("Content-Type", "application/json").header("X-User-ID", "u1").build();
            System.out.print(client.send(request, HttpResponse.BodyHandlers.ofString()).statusCode() + " ");
        }
    }
}
"""
NODE = """
const form = new FormData();
form.append("image", new Blob([require("fs").readFileSync(process.argv[2])]));
const ask = () => fetch(process.argv[1], { method: "POST", headers: { "X-User-ID": "u1" }, body: form });
ask().then(async (first) => console.log(first.status, (await ask()).status));
"""
CURL = ("curl", "--silent", "--header", "X-User-ID: u1", "--form", f"image=@{PHOTO}")
NO_TEXT = ("--write-out", "%{http_code} ", "--output", "/dev/null", "--output", "/dev/null")


def requires_program(program: str) -> Any:
    return pytest.mark.skipif(shutil.which(program) is None, reason=f"{program} is not installed")


def output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout


@pytest.mark.parametrize(
    "command",
    [
        pytest.param((*CURL, "--http1.0", *NO_TEXT, "URL", "URL"), id="curl, HTTP/1.0", marks=requires_program("curl")),
        pytest.param(
            (*CURL, "--http2", *NO_TEXT, "URL", "URL"), id="curl, HTTP/2 offered", marks=requires_program("curl")
        ),
        pytest.param(("node", "--eval", NODE, "URL", str(PHOTO)), id="node", marks=requires_program("node")),
        pytest.param(("java", "Ask.java", "URL"), id="java", marks=requires_program("java")),
    ],
)
def test_http_clients_submit_two_scans_with_defaults(
    scans: Scans, model: ModelControl, tmp_path: Path, command: tuple[str, ...]
) -> None:
    source = tmp_path / "Ask.java"
    source.write_text(JAVA)
    places = {"URL": f"{scans.http.base_url}/classify/async", "Ask.java": str(source)}
    assert output(*(places.get(word, word) for word in command)).split() == ["202", "202"]


@pytest.mark.parametrize("protocol", ["TLS/1.2", "websocket"])
def test_protocol_upgrade_is_ignored(scans: Scans, protocol: str) -> None:
    """Apache HttpClient, which Spring uses, offers a TLS upgrade with each request."""
    with raw_connection(scans.http.base_url) as opened:
        opened.send(
            f"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: {protocol}\r\n\r\n".encode()
        )
        assert opened.answer().status == 200


@requires_program("curl")
def test_http_1_0_event_stream_is_not_chunked(scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(PHOTO)
    scans.settle(task_id)
    text = output("curl", "--silent", "--http1.0", "--raw", f"{scans.http.base_url}/task/{task_id}/events")
    assert sorted(line.partition(":")[0] for line in text.splitlines()) == ["", "data", "event", "id"]
