"""Makes one attempt to deliver a webhook."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

from pydantic import BaseModel, Field, ValidationError
from standardwebhooks.webhooks import Webhook as Signer

from app.messaging.failures import PermanentFailure, ReceiverBusy, TemporaryFailure
from app.network.addresses import AddressRefused, Network, check_receiver
from app.webhooks.receivers import ReceiverUnavailable, post_webhook
from app.webhooks.secrets import signing_secret
from app.webhooks.slots import NoSlot, Slots


class Webhook(BaseModel):
    """The task's argument. It is self-contained, because the scan's record expires after an hour."""

    id: str = Field(pattern=r"^[\x21-\x7e]+$")
    """Stays the same across retries, and is unique to one completion or failure. Receivers deduplicate by it."""
    task_id: str
    user_id: str
    url: str
    document: str
    """The request body: the scan's status, exactly as it is sent."""


@dataclass(frozen=True, kw_only=True)
class Sender:
    stack_secret: str
    private: Collection[Network]
    slots: Slots

    def run(self, argument: Any) -> None:
        """Sends the webhook in ``argument``. Raises ``TemporaryFailure``, ``PermanentFailure`` or ``ReceiverBusy``."""
        try:
            webhook = Webhook.model_validate(argument)
        except ValidationError as error:
            raise PermanentFailure(f"the message is not a webhook: {error.error_count()} validation errors") from None
        if not self.stack_secret:
            # Anyone could forge a signature that is based on an empty secret.
            raise TemporaryFailure("cannot sign the webhook: WEBHOOK_SECRET is not set")
        try:
            host = (urlsplit(check_receiver(webhook.url, self.private)).hostname or "").removesuffix(".")
            with self.slots.acquire(webhook.user_id, host):
                self._send_webhook(webhook, host)
        except AddressRefused as refused:
            raise PermanentFailure(f"the address {refused}") from None
        except NoSlot as full:
            raise ReceiverBusy("its user or its receiver has no free slot", full.wait_seconds) from None

    def _send_webhook(self, webhook: Webhook, host: str) -> None:
        """Sends the webhook. Logged reasons name only the host, because the path or query may contain a secret."""
        headers = build_signed_headers(webhook, signing_secret(webhook.user_id, self.stack_secret), datetime.now(UTC))
        try:
            status = post_webhook(webhook.url, headers, webhook.document.encode(), self.private)
        except ReceiverUnavailable as error:
            raise TemporaryFailure(f"no answer from {host}: {error}") from None
        if 200 <= status < 300:
            return
        if status == HTTPStatus.GONE:
            raise PermanentFailure(f"{host} wants no more webhooks: 410")
        raise TemporaryFailure(f"{host} answers {status}")


def build_signed_headers(webhook: Webhook, secret: str, now: datetime) -> dict[str, str]:
    """Returns the signed headers for an attempt at ``now``."""
    return {
        "Content-Type": "application/json",
        "User-Agent": "Eco2-Webhooks",
        "webhook-id": webhook.id,
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": Signer(secret).sign(webhook.id, now, webhook.document),
    }
