"""An asyncio client of the Character service. Threads use ``app.character.client``."""

import asyncio
import time
from collections.abc import Awaitable
from datetime import datetime
from typing import Any

import grpc

from app.character import character_pb2, character_pb2_grpc
from app.character.client import FAILING_SECONDS, OPTIONS, needs_new_channel

_ANSWER_SECONDS = 2.0
"""A call normally takes about 10 ms."""
_ERASURE_SECONDS = 10.0
"""Character completes an erasure even after this timeout, so a retry finds nothing left to delete."""


class UsersClient:
    """Calls the pods round-robin. It connects on first use and reconnects when needed."""

    def __init__(self, host: str, port: int) -> None:
        self._target = f"dns:///{host}:{port}"
        self._open_channel()

    def _open_channel(self) -> None:
        self._started_at = time.monotonic()
        self._has_answered = False
        self._channel = grpc.aio.insecure_channel(self._target, options=OPTIONS)
        self._stub = character_pb2_grpc.CharacterServiceStub(self._channel)

    async def get(self, user_id: str) -> character_pb2.GetUserResponse:
        """Returns a user's history. Raises ``grpc.aio.AioRpcError`` on failure or timeout."""
        request = character_pb2.GetUserRequest(user_id=user_id)
        response: character_pb2.GetUserResponse = await self._call_service(
            self._stub.GetUser(request, timeout=_ANSWER_SECONDS)
        )
        return response

    async def erase_user(self, user_id: str, last_completed_at: datetime | None) -> None:
        """Erases a user in PostgreSQL. Raises ``grpc.aio.AioRpcError`` on failure or timeout."""
        request = character_pb2.EraseUserRequest(user_id=user_id)
        if last_completed_at:
            request.last_completed_at.FromDatetime(last_completed_at)
        await self._call_service(self._stub.EraseUser(request, timeout=_ERASURE_SECONDS))

    async def _call_service(self, call: Awaitable[Any]) -> Any:
        channel = self._channel
        try:
            answer = await call
        except grpc.aio.AioRpcError as error:
            is_old = time.monotonic() - self._started_at > FAILING_SECONDS
            is_failing = needs_new_channel(error.code(), has_answered=self._has_answered)
            if is_failing and is_old and channel is self._channel:
                self._open_channel()
                # Calls on the old channel may run until their timeout.
                self._closing = asyncio.create_task(channel.close(_ERASURE_SECONDS))
            raise
        self._has_answered |= channel is self._channel
        return answer

    async def close(self) -> None:
        await self._channel.close()
