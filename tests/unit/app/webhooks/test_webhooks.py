"""Tests webhook signatures, receiver URLs, and the outcome of a webhook's message."""

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from redis.exceptions import TimeoutError
from standardwebhooks.webhooks import Webhook as Library

from app import clients
from app.messaging.failures import PermanentFailure, ReceiverBusy, TemporaryFailure
from app.network.addresses import AddressRefused, check_receiver, read_networks
from app.tasks import webhook_send
from app.webhooks import receivers, sending
from app.webhooks.messages import Webhook, encrypt_webhook
from app.webhooks.secrets import signing_secret
from app.webhooks.sending import Sender, build_signed_headers
from app.webhooks.slots import Slots
from tests.common.app.fakes import Api
from tests.common.app.webhooks import WEBHOOK, FakeKeys
from tests.common.clients import ROOT

PUBLIC = ("https://example.com/hook?a=b", "https://한국.kr/", "https://8.8.8.8/", "https://[2606:4700::1111]/")
REFUSED = ("http://example.com/", "https://example.com:8443/", "https://10.1.2.3/", "https://redis.redis.svc/")


def sender(secret: str = "stack", slots: int = 10, keys: FakeKeys | None = None) -> Sender:
    return Sender(stack_secret=secret, private=(), slots=Slots(slots), keys=keys or FakeKeys())


def test_signature_matches_standard_webhooks_vector() -> None:
    """The test vector is from libraries/go/webhook_symmetric_test.go in standard-webhooks."""
    example = {"id": "msg_p5jXN8AQM9LWM0D4loKWxJek", "document": '{"test": 2432232314}'}
    sent_at = datetime.fromtimestamp(1614265330, UTC)
    headers = build_signed_headers(
        Webhook.model_validate(WEBHOOK | example), "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", sent_at
    )
    assert headers["webhook-timestamp"] == "1614265330"
    assert headers["webhook-signature"] == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_webhook_secret_is_per_user() -> None:
    webhook = Webhook.model_validate(WEBHOOK)
    headers = build_signed_headers(webhook, signing_secret("minji", "stack"), datetime.now(UTC))
    assert Library(signing_secret("minji", "stack")).verify(webhook.document, headers)["status"] == "completed"
    for other in (signing_secret("jisu", "stack"), signing_secret("minji", "another")):
        with pytest.raises(Exception, match="No matching signature"):
            Library(other).verify(webhook.document, headers)


def test_documented_verification_code_works() -> None:
    [code] = re.findall(r"(?ms)^```python\n(.*?)^```$", (ROOT / "docs" / "how-to" / "webhooks.md").read_text())
    manual: dict[str, Any] = {}
    exec(code, manual)
    webhook = Webhook.model_validate(WEBHOOK)
    secret = signing_secret("minji", "stack")
    headers = build_signed_headers(webhook, secret, datetime.now(UTC))
    body = webhook.document.encode()
    assert manual["is_genuine"](secret, headers, body)
    assert not manual["is_genuine"](secret, headers, body + b" ")
    assert not manual["is_genuine"](signing_secret("jisu", "stack"), headers, body)
    old = build_signed_headers(webhook, secret, datetime.now(UTC) - timedelta(minutes=6))
    assert not manual["is_genuine"](secret, old, body), "the code accepts an old timestamp, which allows replay attacks"


@pytest.mark.parametrize("url", PUBLIC)
def test_public_callback_url_is_accepted(url: str, api: Api) -> None:
    response = api.post(json={"image_url": "https://example.com/can.jpg", "callback_url": url})
    [scan] = api.scans.scans.values()
    assert (response.status_code, scan.callback_url) == (202, url)


@pytest.mark.parametrize("url", REFUSED)
def test_unsafe_callback_url_is_rejected_on_submit_and_send(url: str, api: Api) -> None:
    response = api.post(json={"image_url": "https://example.com/can.jpg", "callback_url": url})
    assert (response.status_code, response.json()["type"]) == (422, "urn:eco2:problem:callback-url-refused")
    assert not api.scans.scans
    with pytest.raises(AddressRefused):
        check_receiver(url, ())


def test_multipart_form_accepts_callback_url(api: Api, photo: Path) -> None:
    response = api.post(files={"image": photo.read_bytes()}, data={"callback_url": "https://example.com/hook"})
    [scan] = api.scans.scans.values()
    assert (response.status_code, scan.callback_url) == (202, "https://example.com/hook")


def test_private_ranges_may_be_allowed() -> None:
    private = read_networks("10.0.0.0/8, fd00::/8")
    for url in ("https://10.1.2.3/", "https://receiver.team.svc/"):
        assert check_receiver(url, private) == url
    with pytest.raises(AddressRefused):
        check_receiver("https://192.168.0.1/", private)


@pytest.mark.parametrize(
    ("answer", "retries_left", "end"),
    [
        (204, 7, "SUCCESS"),
        (302, 7, "RETRY"),
        (500, 7, "RETRY"),
        (500, 0, "FAILURE"),
        (410, 7, "FAILURE"),
        (receivers.ReceiverUnavailable("away"), 7, "RETRY"),
        (receivers.ReceiverUnavailable("away"), 0, "FAILURE"),
        (AddressRefused("leads into a private network"), 7, "FAILURE"),
    ],
)
def test_response_status_determines_retry_or_reject(
    monkeypatch: pytest.MonkeyPatch, answer: int | Exception, retries_left: int, end: str
) -> None:
    def post(*_: Any) -> int:
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(sending, "post_webhook", post)
    monkeypatch.setattr(clients, "webhook_sender", sender)
    on_retry = Mock()
    monkeypatch.setattr(webhook_send, "on_retry", on_retry)
    result = webhook_send.apply([WEBHOOK], retries=webhook_send.max_retries - retries_left)
    assert ("RETRY" if on_retry.called else result.state) == end


def test_nothing_is_sent_without_a_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sending, "post_webhook", None)
    with pytest.raises(TemporaryFailure):
        sender(secret="").run(WEBHOOK)


@pytest.mark.parametrize("argument", [{"id": "1"}, WEBHOOK | {"id": "1\r\nHost: a"}, WEBHOOK | {"id": "1\n"}])
def test_invalid_webhook_message_is_dead_lettered(monkeypatch: pytest.MonkeyPatch, argument: object) -> None:
    monkeypatch.setattr(sending, "post_webhook", None)
    with pytest.raises(PermanentFailure):
        sender().run(argument)


@pytest.mark.parametrize("url", ["https://example.com/other?a=b", "https://EXAMPLE.com.:443/"])
def test_webhook_waits_for_slot_of_its_host(monkeypatch: pytest.MonkeyPatch, url: str) -> None:
    monkeypatch.setattr(sending, "post_webhook", lambda *_: 204)
    busy = sender(slots=2)
    with busy.slots.acquire("jisu", "example.com"):
        with pytest.raises(ReceiverBusy):
            busy.run(WEBHOOK | {"url": url})
        busy.run(WEBHOOK | {"url": "https://example.org/"})
    busy.run(WEBHOOK | {"url": url})


def test_encrypted_webhook_is_sent_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sending, "post_webhook", post := Mock(return_value=204))
    keys = FakeKeys()
    argument = encrypt_webhook(keys, b"1-0", WEBHOOK)
    assert not [name for name in ("user_id", "url", "document") if WEBHOOK[name] in str(argument)]
    assert sender(keys=keys).run(argument)
    url, headers, body, _ = post.call_args.args
    assert (url, headers["webhook-id"], body.decode()) == (WEBHOOK["url"], WEBHOOK["id"], WEBHOOK["document"])
    assert Library(signing_secret("minji", "stack")).verify(body, headers)


@pytest.mark.parametrize("has_returned", [False, True])
def test_webhook_of_erased_user_is_dropped(monkeypatch: pytest.MonkeyPatch, has_returned: bool) -> None:
    monkeypatch.setattr(sending, "post_webhook", None)
    keys = FakeKeys()
    monkeypatch.setattr(clients, "webhook_sender", lambda: sender(keys=keys))
    encrypted = encrypt_webhook(keys, b"1-0", WEBHOOK)
    keys.erase("minji")
    if has_returned:
        encrypt_webhook(keys, b"2-0", WEBHOOK)
    assert [webhook_send.apply([argument]).state for argument in (encrypted, WEBHOOK)] == ["IGNORED", "IGNORED"]


def test_webhook_whose_key_is_lost_is_dead_lettered() -> None:
    with pytest.raises(PermanentFailure, match="cannot decrypt"):
        sender().run(encrypt_webhook(FakeKeys(), b"1-0", WEBHOOK))


def test_webhook_is_retried_while_redis_is_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sending, "post_webhook", None)
    keys = FakeKeys()
    encrypted = encrypt_webhook(keys, b"1-0", WEBHOOK)
    monkeypatch.setattr(keys, "read", Mock(side_effect=TimeoutError))
    for argument in (encrypted, WEBHOOK):
        with pytest.raises(TemporaryFailure, match="Redis"):
            sender(keys=keys).run(argument)
