"""The code that the aio-pika consumer in docs/reference/clients.md calls."""

import sys
import time


async def write_invoice(body: bytes) -> None:
    sys.stdout.write(f"attempt {time.time_ns() // 1_000_000} {body.decode()}\n")
    if b"failing" in body:
        raise ConnectionError("the accounting system is unavailable")
