"""The list of blocked tokens. Redis stores it, and each process checks requests against an in-memory copy."""

import time
from collections.abc import Callable
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, model_validator
from redis import Redis

from app.state.connection import LuaScript

JTI_CHARACTERS = 256
Jti = Annotated[str, Field(min_length=1, max_length=JTI_CHARACTERS)]
"""A token's id: its ``jti`` claim or a substitute (app/authz/tokens.py)."""

_BLOCKED = "authz:blocked"
"""A sorted set of token ids, scored by expiry time."""

_VERSION = "authz:version"
_KEYS = {"version": _VERSION, "blocked": _BLOCKED}
_PAGE = 1000


class Change(BaseModel):
    """A change to the block list, and the message that announces it.

    ``until`` is in seconds since the epoch. ``version`` increases with each change that Redis stores.
    """

    model_config = ConfigDict(strict=True, frozen=True)

    type: Literal["block", "unblock"]
    jti: Jti
    until: Annotated[float, Field(allow_inf_nan=False)] | None = None
    version: Annotated[int, Field(ge=1)]

    @model_validator(mode="after")
    def _check_expiry_matches_action(self) -> "Change":
        if (self.type == "block") != (self.until is not None):
            raise ValueError("until")
        return self


class BlockStore:
    """The block list in Redis. All methods raise ``redis.RedisError`` if Redis is unavailable or full."""

    def __init__(self, redis: Redis) -> None:
        self._redis = redis
        self._change = LuaScript(redis, "block")

    def block_token(self, jti: str, until: float) -> Change:
        """Blocks a token until the given time, and removes expired entries."""
        version = self._change(_KEYS, token=jti, expiry=until, now=time.time())
        return Change(type="block", jti=jti, until=until, version=version)

    def unblock_token(self, jti: str) -> Change:
        """Unblocks a token. Does not fail if the token is not blocked."""
        return Change(type="unblock", jti=jti, version=self._change(_KEYS, token=jti))

    def load(self) -> tuple[dict[str, float], int]:
        """Returns the blocked tokens, and a version whose changes they all include.

        The version is read first, and then the tokens page by page. Changes made meanwhile arrive as messages with
        higher versions.
        """
        version: Any = self._redis.get(_VERSION)
        now = time.time()
        pages = self._redis.zscan_iter(_BLOCKED, count=_PAGE)
        return {jti.decode(): until for jti, until in pages if until > now}, int(version or 0)


class BlockList:
    """The in-memory block list. One thread changes it, and the others only read it."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock = clock
        self._until: dict[str, float] = {}
        self._loaded_version = -1
        self._versions: dict[str, int] = {}
        """The latest version of each token that has changed since the last load."""

    @property
    def is_loaded(self) -> bool:
        return self._loaded_version >= 0

    def __len__(self) -> int:
        return len(self._until)

    def is_blocked(self, jti: str) -> bool:
        until = self._until.get(jti)
        return until is not None and until > self._clock()

    def replace(self, until: dict[str, float], version: int) -> None:
        """Replaces the list with the one from Redis, which includes at least the changes up to ``version``."""
        self._until = until
        self._versions = {}
        self._loaded_version = version

    def apply(self, change: Change) -> None:
        """Applies a change, unless a newer one for the same token is already known."""
        if change.version <= self._versions.get(change.jti, self._loaded_version):
            return
        self._versions[change.jti] = change.version
        if change.until is None:
            self._until.pop(change.jti, None)
        else:
            self._until[change.jti] = change.until
