"""Validates callback URLs, derives users' secrets, and relays webhooks to the broker."""

from http import HTTPStatus

from redis import Redis

from app.api.relay import Relay
from app.domain.problem import Problem
from app.network.addresses import AddressRefused, check_receiver, read_networks
from app.settings import WebhookSettings
from app.state.record import WEBHOOKS
from app.state.webhook_keys import WebhookKeyStore
from app.tasks import webhook_send
from app.webhooks.messages import encrypt_webhook
from app.webhooks.secrets import signing_secret

NO_WEBHOOKS = "This service sends no webhooks. Poll the scan's status or use its event stream."


class Webhooks:
    """The webhook configuration that routes use."""

    def __init__(self, settings: WebhookSettings) -> None:
        self._secret = settings.webhook_secret.get_secret_value()
        self._private = read_networks(settings.webhook_private_cidrs)

    @property
    def is_enabled(self) -> bool:
        return bool(self._secret)

    def user_secret(self, user: str) -> str | None:
        """Returns the user's secret, or None if webhooks are disabled."""
        return signing_secret(user, self._secret) if self.is_enabled else None

    def check_webhook_url(self, callback_url: str) -> None:
        """Raises ``Problem`` if no webhook can be sent to this URL."""
        if not self.is_enabled:
            raise Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "no-webhooks", NO_WEBHOOKS)
        try:
            check_receiver(callback_url, self._private)
        except AddressRefused as refused:
            detail = f"callback_url {refused}. A public https address is needed."
            raise Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "callback-url-refused", detail) from refused


class WebhookRelay(Relay):
    """Publishes the webhooks that the Lua scripts add to their stream when a scan ends."""

    stream = WEBHOOKS
    kind = "webhooks"

    def __init__(self, redis: Redis, *, threads: int) -> None:
        super().__init__(redis, threads=threads)
        self._keys = WebhookKeyStore(redis)

    def publish_entry(self, entry_id: bytes, fields: dict[str, str]) -> None:
        # The entry's fields are those of ``app.webhooks.messages.Webhook``.
        if argument := encrypt_webhook(self._keys, entry_id, fields):
            webhook_send.apply_async([argument], task_id=fields["id"], root_id=fields["task_id"], retry=False)
