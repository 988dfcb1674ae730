"""The tokens that are blocked: in Redis, which outlives every process, and in memory, where each check looks."""

import time
from collections.abc import Callable
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, model_validator
from redis import Redis

from app.state.connection import script

JTI_CHARACTERS = 256
Jti = Annotated[str, Field(min_length=1, max_length=JTI_CHARACTERS)]
"""A token's id: its ``jti``, or what stands in for it (app/authz/tokens.py)."""

_BLOCKED = "authz:blocked"
"""A sorted set of tokens by the time at which they expire."""

_VERSION = "authz:version"
_PAGE = 1000


class Change(BaseModel):
    """A token was blocked until then (seconds since the epoch), or unblocked. It is also the message about it.

    ``version`` grows with each change that Redis takes.
    """

    model_config = ConfigDict(strict=True, frozen=True)

    type: Literal["block", "unblock"]
    jti: Jti
    until: Annotated[float, Field(allow_inf_nan=False)] | None = None
    version: Annotated[int, Field(ge=1)]

    @model_validator(mode="after")
    def _only_a_block_has_an_end(self) -> "Change":
        if (self.type == "block") != (self.until is not None):
            raise ValueError("until")
        return self


class BlockStore:
    """The list in Redis. All calls raise ``redis.RedisError`` when Redis is away or full."""

    def __init__(self, redis: Redis) -> None:
        self._redis = redis
        self._change = redis.register_script(script("block"))

    def block(self, jti: str, until: float) -> Change:
        """Keeps a token until then; what has expired is thrown away on the way."""
        version = self._change(keys=[_VERSION, _BLOCKED], args=[jti, until, time.time()])
        return Change(type="block", jti=jti, until=until, version=version)

    def unblock(self, jti: str) -> Change:
        """Forgets a token. It is no error if it was not blocked."""
        return Change(type="unblock", jti=jti, version=self._change(keys=[_VERSION, _BLOCKED], args=[jti]))

    def load(self) -> tuple[dict[str, float], int]:
        """All that are blocked now, and the version of which they are at least.

        The version is read first and the rest page by page: what changes meanwhile is told by messages of later ones.
        """
        version: Any = self._redis.get(_VERSION)
        now = time.time()
        pages = self._redis.zscan_iter(_BLOCKED, count=_PAGE)
        return {jti.decode(): until for jti, until in pages if until > now}, int(version or 0)


class BlockList:
    """The list in memory. One thread changes it, and all others look tokens up by their ids."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock = clock
        self._until: dict[str, float] = {}
        self._loaded_version = -1
        self._versions: dict[str, int] = {}
        """Of tokens changed since the load."""

    @property
    def is_loaded(self) -> bool:
        return self._loaded_version >= 0

    def __len__(self) -> int:
        return len(self._until)

    def is_blocked(self, jti: str) -> bool:
        until = self._until.get(jti)
        return until is not None and until > self._clock()

    def replace(self, until: dict[str, float], version: int) -> None:
        """Takes over what Redis has. Changes up to ``version`` are in it, later ones may be."""
        self._until = until
        self._versions = {}
        self._loaded_version = version

    def apply(self, change: Change) -> None:
        """Makes a change, unless it is older than what is known of its token."""
        if change.version <= self._versions.get(change.jti, self._loaded_version):
            return
        self._versions[change.jti] = change.version
        if change.until is None:
            self._until.pop(change.jti, None)
        else:
            self._until[change.jti] = change.until
