"""Erases a user from Redis and PostgreSQL."""

from app.api.users import UsersClient
from app.state.erasure import ErasureStore


async def erase_user(user: str, scans: ErasureStore, users: UsersClient) -> None:
    """Erases a user. After ``redis.RedisError`` or ``grpc.aio.AioRpcError``, call it again.

    Redis is erased first, so none of the user's scans can complete afterwards. PostgreSQL dates the erasure no earlier
    than the last of them, because a worker's clock may be ahead. Its triggers therefore drop all of their late rows.
    """
    last_completed_at = await scans.erase_user(user)
    await users.erase_user(user, last_completed_at)
