"""Makes a send either store its task in a queue that has workers, or raise an error."""

from __future__ import annotations

import socket
from collections.abc import Collection
from typing import Any

from amqp import Channel
from celery.app import base
from celery.app.amqp import AMQP
from celery.app.routes import Router
from celery.exceptions import QueueNotFound
from celery.utils.collections import lpmerge
from kombu import Queue
from kombu.exceptions import OperationalError
from kombu.transport.native_delayed_delivery import calculate_routing_key

_ADDRESS = ("queue", "exchange", "exchange_type", "routing_key")


def install_task_routing(queues: dict[str, dict[str, Any]]) -> None:
    _replace_queues(queues)
    _route_by_queue(queues)
    _add_confirm_timeout()
    # The broker delays by whole seconds, and kombu refuses less than one: ``retry(countdown=0.5)`` would fail.
    base.calculate_routing_key = lambda countdown, key: calculate_routing_key(max(countdown, 1), key)


def _replace_queues(queues: dict[str, dict[str, Any]]) -> None:
    """Leaves ``task_queues`` as the app has set it, because the app's own code may read it."""

    def vhost_queues(amqp: Any, *_: Any, **__: Any) -> Any:
        registry = amqp.queues_cls(queues, default_exchange=amqp.default_exchange, create_missing=False)
        for queue in registry.values():
            # Before 5.7, kombu does not read this from a dict.
            queue.no_declare = True
        return registry

    AMQP.Queues = vhost_queues


def _route_by_queue(names: Collection[str]) -> None:
    def route_task(
        router: Any, options: dict[str, Any], name: str, args: Any = (), kwargs: Any = None, task_type: Any = None
    ) -> dict[str, Any]:
        if options.get("queue"):
            # The app's routers expect a Queue here.
            options = {**options, "queue": require_known_queue(router, name, options)}
        matched_route = router.lookup_route(name, args, kwargs or {}, options, task_type) or {}
        merged = lpmerge({"queue": matched_route} if isinstance(matched_route, str) else dict(matched_route), options)
        others = {key: value for key, value in merged.items() if key not in _ADDRESS}
        return {**others, "queue": require_known_queue(router, name, merged)}

    def require_known_queue(router: Any, task: str, options: dict[str, Any]) -> Any:
        queue = route_queue_name(options, router.app.conf)
        if queue not in names:
            raise QueueNotFound(
                f"The task {task} cannot be sent to {queue!r}, which no worker consumes: "
                f"route it to one of the queues {', '.join(names)}, or add that queue to a Worker."
            )
        return router.app.amqp.queues[queue]

    Router.route = route_task


def route_queue_name(options: dict[str, Any], settings: Any) -> str:
    """Returns the name of the queue that a route means. A routing key counts only if the route names no queue."""
    queue = options.get("queue")
    key = options.get("routing_key")
    if queue:
        return str(queue.name if isinstance(queue, Queue) else queue)
    return str(key if key and key != settings.task_default_routing_key else settings.task_default_queue)


def _add_confirm_timeout() -> None:
    """Adds the transport option ``confirm_timeout``. Without it, a send waits as long as a broker's alarm lasts."""
    publish = Channel.basic_publish_confirm

    def publish_with_timeout(channel: Any, *args: Any, **kwargs: Any) -> Any:
        connection = channel.connection
        options = getattr(getattr(connection, "client", None), "transport_options", {})
        if not (seconds := options.get("confirm_timeout")):
            return publish(channel, *args, **kwargs)
        try:
            with connection.transport.having_timeout(seconds):
                return publish(channel, *args, **kwargs)
        except Exception as error:
            if not isinstance(error, socket.timeout) and "timed out" not in str(error):
                raise
            # Closes without waiting for the broker. A late confirmation would be taken for that of the next message.
            connection.sock.settimeout(0)
            connection.collect()
            # Celery does not retry after this error. Each attempt would leave another copy with the broker.
            raise OperationalError(
                f"The broker has not confirmed the message within {seconds} s: check it for a memory or disk alarm."
            ) from error

    Channel.basic_publish_confirm = publish_with_timeout
