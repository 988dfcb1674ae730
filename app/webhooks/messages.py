"""Encrypts webhooks for their time in the broker.

A message cannot be deleted from the middle of a queue, and a dead letter stays for weeks. Each webhook is therefore
encrypted with its user's key, which is in Redis. An erasure deletes the key, and nobody can read the messages after
that. Redis needs no memory for waiting webhooks, so an unavailable receiver cannot fill it.
"""

import json
from contextlib import suppress

from cryptography.fernet import Fernet, InvalidToken
from pydantic import BaseModel, Field, ValidationError
from redis import RedisError

from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.state.record import hash_user
from app.state.webhook_keys import WebhookKeyStore

ENCRYPTED_URL = "https://encrypted.invalid/"
"""Marks an encrypted message. The domain never resolves (RFC 6761), so a worker of version 0.10.0 or earlier retries
the message until a newer worker takes it."""


class Webhook(BaseModel):
    """A webhook to send. It is self-contained, because the scan's record expires after an hour."""

    id: str = Field(pattern=r"^[\x21-\x7e]+$")
    """Stays the same across retries, and is unique to one completion or failure. Receivers deduplicate by it."""
    task_id: str
    user_id: str
    url: str
    document: str
    """The request body: the scan's status, exactly as it is sent."""


def encrypt_webhook(keys: WebhookKeyStore, entry_id: bytes, fields: dict[str, str]) -> dict[str, str] | None:
    """Returns the task's argument for an entry of the webhook stream, or None if an erasure has deleted the entry.

    The argument has the fields of ``Webhook``. ``user_id`` is the user's hash, and ``document`` is the encrypted
    webhook. Raises ``redis.RedisError``.
    """
    user_hash = hash_user(fields["user_id"])
    key = keys.ensure_key(user_hash, entry_id, new_key=Fernet.generate_key())
    if key is None:
        return None
    token = Fernet(key).encrypt(json.dumps(fields, ensure_ascii=False).encode())
    names = {"id": fields["id"], "task_id": fields["task_id"]}
    return {**names, "user_id": user_hash, "url": ENCRYPTED_URL, "document": token.decode()}


def read_webhook(keys: WebhookKeyStore, argument: object) -> Webhook | None:
    """Returns the webhook in a task's argument, or None if its user was erased.

    Raises ``TemporaryFailure`` or ``PermanentFailure``.
    """
    try:
        return _decrypt_message(keys, Webhook.model_validate(argument))
    except ValidationError as error:
        raise PermanentFailure(f"the message is not a webhook: {error.error_count()} validation errors") from None
    except RedisError as error:
        raise TemporaryFailure(f"Redis: {error!r}") from error


def _decrypt_message(keys: WebhookKeyStore, message: Webhook) -> Webhook | None:
    if message.url != ENCRYPTED_URL:
        # Version 0.10.0 or earlier has queued this message, so it predates every erasure that Redis has recorded.
        return None if keys.read(hash_user(message.user_id)).was_erased else message
    key, was_erased = keys.read(message.user_id)
    if key is not None:
        # A user who returns after an erasure has a new key.
        with suppress(InvalidToken):
            return Webhook.model_validate_json(Fernet(key).decrypt(message.document.encode()))
    if was_erased:
        return None
    raise PermanentFailure("cannot decrypt the webhook: its key has expired, or Redis has lost it. Discard the message")
