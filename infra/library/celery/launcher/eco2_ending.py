"""Lets a terminating worker acknowledge the tasks that it finishes, so that the broker does not redeliver them."""

from __future__ import annotations

import threading
import time
from typing import Any

from celery import bootsteps
from celery.concurrency import thread

_POLL_SECONDS = 0.2
_LAST_ACKS_SECONDS = 1


def install_shutdown_hooks(app: Any) -> None:
    app.steps["worker"].add(_Drain)
    app.steps["consumer"].add(_FlushAcks)


class _Drain(bootsteps.StartStopStep):  # type: ignore[misc]
    """Keeps the event loop going while the pool ``threads`` finishes its tasks.

    Celery only waits for the threads, and sends no heartbeats meanwhile: the broker would close the connection.
    """

    requires = ("celery.worker.components:Pool",)

    def stop(self, worker: Any) -> None:
        if worker.hub is None or not isinstance(worker.pool, thread.TaskPool):
            return
        finishing = threading.Thread(target=worker.pool.executor.shutdown, kwargs={"cancel_futures": True})
        finishing.start()
        # Ends the loop's wait for events.
        worker.hub.call_repeatedly(_POLL_SECONDS, lambda: None)
        while finishing.is_alive():
            worker.hub.run_once()


class _FlushAcks(bootsteps.StartStopStep):  # type: ignore[misc]
    """Delays closing the channel. RabbitMQ would drop acknowledgements that have not yet reached a quorum queue."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def shutdown(self, _: Any) -> None:
        time.sleep(_LAST_ACKS_SECONDS)
