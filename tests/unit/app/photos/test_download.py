"""Tests downloads from a real TLS server. Here 127.0.0.1 counts as a public address, and 127.0.0.2 does not."""

import asyncio
import base64
from io import BytesIO
from unittest.mock import Mock

import pytest
from PIL import Image

from app import clients
from app.model_client.errors import (
    FAIL,
    RETRY,
    Action,
)
from app.photos import download as module
from app.photos.download import DownloadFailed, download_public_url
from app.photos.pool import DecoderPool, DecodersBusy
from app.photos.refusals import DecoderUnavailable
from app.settings import ImageDownloader
from app.state.record import Reason
from app.state.steps import StepInput
from app.steps.picture import picture_url
from app.steps.running import StepFailed
from tests.common.app.photo_site import site

__all__ = ["site"]


@pytest.mark.parametrize(
    ("path", "asked"), [("/can.jpg?sig=a%2Fb", b"/can.jpg?sig=a%2Fb"), ("/to?my%20can.jpg", b"/my%20can.jpg")]
)
def test_download_encodes_url_and_follows_redirects(site, path, asked):
    assert asyncio.run(download_public_url(site + path)) == asked


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("https://inside.example:{port}/", "leads into a private network"),
        ("{site}/to?https://inside.example:{port}/", "leads into a private network"),
        ("{site}/to?https://127.0.0.2:{port}/", "points into a private network"),
        ("{site}/to?//0x7f.2:{port}/", "points into a private network"),
        ("{site}/to?http://photos.example:{port}/", "does not begin with https"),
        ("{site}/to?https://[", "not a URL"),
        ("{site}/to", "more than 5 times"),
        ("https://impostor.example:{port}/", "certificate"),
        ("{site}/status?404", "status 404"),
        ("{site}/large", "larger than 10,485,760 bytes"),
        ("{site}/packed", "larger than 10,485,760 bytes"),
    ],
)
def test_permanent_download_error_omits_url(site, url, reason):
    with pytest.raises(DownloadFailed, match=reason) as failure:
        asyncio.run(download_public_url(url.format(site=site, port=site.rpartition(":")[2])))
    assert not failure.value.may_pass
    assert "example" not in str(failure.value)


@pytest.mark.parametrize("path", ["/slow", "/status?503"])
def test_slow_or_failing_server_is_retryable(site, monkeypatch, path):
    monkeypatch.setattr(module, "_SECONDS", 0.3)
    with pytest.raises(DownloadFailed) as failure:
        asyncio.run(download_public_url(site + path))
    assert failure.value.may_pass


@pytest.fixture
def sent_to_model(monkeypatch):
    """Returns a function that returns what the model gets for a scan's URL."""

    def prepare(url, downloader=ImageDownloader.WORKER):
        monkeypatch.setattr(clients, "models", lambda: clients.Models(None, "", "", downloader))
        return picture_url(StepInput(user="u", image_url=url, outputs={}))

    return prepare


def test_worker_sends_the_model_a_small_jpeg(site, sent_to_model):
    kind, _, content = sent_to_model(f"{site}/to?/photo").partition(",")
    with Image.open(BytesIO(base64.b64decode(content))) as photo:
        assert (kind, photo.format, photo.size) == ("data:image/jpeg;base64", "JPEG", (1024, 512))


def test_scan_is_held_while_decoders_are_busy(site, sent_to_model, monkeypatch):
    monkeypatch.setattr(DecoderPool, "prepare", Mock(side_effect=DecodersBusy))
    with pytest.raises(StepFailed) as failure:
        sent_to_model(f"{site}/photo")
    assert failure.value.decision.action is Action.HOLD


def test_fault_of_decoder_is_retried(site, sent_to_model, monkeypatch):
    monkeypatch.setattr(DecoderPool, "prepare", Mock(side_effect=DecoderUnavailable("killed")))
    with pytest.raises(StepFailed) as failure:
        sent_to_model(f"{site}/photo")
    assert (failure.value.reason, failure.value.decision) == (Reason.MODEL_UNAVAILABLE, RETRY)


@pytest.mark.parametrize(
    "path", ["/to?https://127.0.0.2/", "/to?https://inside.example/", "/to", "/status?403", "/status?404", "/text"]
)
def test_worker_passes_on_no_private_or_unusable_url(site, sent_to_model, path):
    with pytest.raises(StepFailed) as failure:
        sent_to_model(site + path)
    assert (failure.value.reason, failure.value.decision) == (Reason.MODEL_REJECTED, FAIL)


def test_slow_download_is_retried_and_not_passed_on(site, sent_to_model, monkeypatch):
    monkeypatch.setattr(module, "_SECONDS", 0.3)
    with pytest.raises(StepFailed) as failure:
        sent_to_model(f"{site}/slow")
    assert failure.value.decision == RETRY


def test_model_gets_the_url_only_on_request(site, sent_to_model):
    assert sent_to_model(f"{site}/photo", ImageDownloader.MODEL) == f"{site}/photo"
    with pytest.raises(StepFailed, match="only uploaded photos"):
        sent_to_model(f"{site}/photo", ImageDownloader.NONE)
