"""Costly photos fail alone, within the default memory limit of the API's pod."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.common.clients import ROOT
from tests.data.costly_photos import slow_jpeg, tall_png

pytestmark = pytest.mark.long

CAN = ROOT / "tests" / "data" / "can.jpg"


def count_restarts(shell):
    pods = shell.list_pods("scan", "scan-api")
    return {pod["metadata"]["uid"]: pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods}


@pytest.mark.parametrize("create_photo", [tall_png, slow_jpeg])
def test_costly_uploads_restart_no_pod(shell, scans, tmp_path, create_photo):
    photo = tmp_path / "costly"
    photo.write_bytes(create_photo())
    restarts = count_restarts(shell)
    with ThreadPoolExecutor(3) as threads:
        statuses = {response.status_code for response in threads.map(scans.post, [photo] * 3)}
    # On a busy machine, the gateway's timeout can come before the limit of CPU time.
    assert statuses <= {422, 429, 503}
    assert scans.finish(scans.submit(CAN, "another"))["status"] == "completed"
    assert count_restarts(shell) == restarts
