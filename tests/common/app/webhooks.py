"""A webhook, and a fake store of its keys."""

from app.state.record import hash_user
from app.state.webhook_keys import WebhookKey, WebhookKeyStore

WEBHOOK = {
    "id": "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b30-1",
    "task_id": "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b30",
    "user_id": "minji",
    "url": "https://example.com/hook",
    "document": '{"status":"completed","result":{"answer":"헹궈요"}}',
}


class FakeKeys(WebhookKeyStore):
    """Keeps the users' keys in memory."""

    def __init__(self) -> None:
        self.keys: dict[str, bytes] = {}
        self.erased: set[str] = set()

    def ensure_key(self, user_hash: str, entry_id: bytes, *, new_key: bytes) -> bytes:
        return self.keys.setdefault(user_hash, new_key)

    def read(self, user_hash: str) -> WebhookKey:
        return WebhookKey(self.keys.get(user_hash), was_erased=user_hash in self.erased)

    def erase(self, user: str) -> None:
        del self.keys[hash_user(user)]
        self.erased.add(hash_user(user))
