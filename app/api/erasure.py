"""Erases a user from Redis and PostgreSQL."""

import asyncio

from app.api.users import UsersClient
from app.state.erasure import ErasureStore

_CLOCK_SKEW_SECONDS = 0.25
"""How far a worker's clock may be ahead of PostgreSQL's."""


async def erase_user(user: str, scans: ErasureStore, users: UsersClient) -> None:
    """Erases a user. After ``redis.RedisError`` or ``grpc.aio.AioRpcError``, call it again.

    Redis is erased first, so none of the user's scans can complete afterwards. All of them therefore predate the
    erasure time in PostgreSQL, whose triggers drop their late rows.
    """
    await scans.erase_user(user)
    await asyncio.sleep(_CLOCK_SKEW_SECONDS)
    await users.erase_user(user)
