"""Makes one attempt to deliver a webhook."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

from standardwebhooks.webhooks import Webhook as Signer

from app.messaging.failures import PermanentFailure, ReceiverBusy, TemporaryFailure
from app.network.addresses import AddressRefused, Network, check_receiver
from app.state.webhook_keys import WebhookKeyStore
from app.webhooks.messages import Webhook, read_webhook
from app.webhooks.receivers import ReceiverUnavailable, post_webhook
from app.webhooks.secrets import signing_secret
from app.webhooks.slots import NoSlot, Slots


@dataclass(frozen=True, kw_only=True)
class Sender:
    stack_secret: str
    private: Collection[Network]
    slots: Slots
    keys: WebhookKeyStore

    def run(self, argument: Any) -> bool:
        """Sends the webhook in ``argument``. Returns False instead if its user was erased.

        Raises ``TemporaryFailure``, ``PermanentFailure`` or ``ReceiverBusy``.
        """
        webhook = read_webhook(self.keys, argument)
        if webhook is None:
            return False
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
        return True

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
