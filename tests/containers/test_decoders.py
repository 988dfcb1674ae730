"""Tests the photo decoders inside their containers."""

import pytest

from tests.common.clients import ROOT, Scans
from tests.containers.support.application import API, WORKER, Application

CAN = ROOT / "tests" / "data" / "can.jpg"
SIGNAL_DECODERS = """
import os, pathlib, signal, sys
for file in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
    if b"app.photos.child" in file.read_bytes().split(b"\\0"):
        os.kill(int(file.parent.name), signal.Signals[sys.argv[1]])
        print(file.parent.name)
"""


def signal_decoders(application: Application, service: str, name: str) -> list[str]:
    """Returns the IDs of the processes that got the signal."""
    return application.exec(service, "python", "-c", SIGNAL_DECODERS, name).stdout.split()


def test_api_environment_is_hidden_from_its_user(application: Application) -> None:
    assert "Permission denied" in application.exec(API, "cat", "/proc/1/environ", check=False).stderr


@pytest.mark.usefixtures("model")
def test_stopped_decoder_is_replaced(application: Application, scans: Scans) -> None:
    stopped = signal_decoders(application, API, "SIGSTOP")
    try:
        assert scans.finish(scans.submit(CAN))["status"] == "completed"
    finally:
        running = signal_decoders(application, API, "SIGCONT")
    assert set(stopped) - set(running)


@pytest.mark.long
def test_readiness_of_downloading_worker_starts_its_decoder(application: Application) -> None:
    with application.env(WORKER, IMAGE_URL_DOWNLOADER="worker"):
        assert application.is_ready(WORKER)
        assert len(signal_decoders(application, WORKER, "SIGCONT")) == 1
