"""The Celery application, which ``celery -A app`` finds. Its tasks are in app/tasks.py.

It needs the broker's environment variables only to send or consume tasks, so unit tests can run tasks without them.
"""

from contextlib import suppress
from functools import cached_property
from typing import Any

from celery import Celery
from click import ClickException
from pydantic import ValidationError

from app.messaging import command_line
from app.messaging.configuration import build_broker_config, build_task_config
from app.messaging.messages import check_call, check_chain
from app.messaging.publishing import Publisher
from app.messaging.routes import build_publish_options
from app.settings import BrokerSettings


class Application(Celery):
    """Sends each task along its route in app/topology.py, and waits for the broker's confirm."""

    task_cls = "app.steps.base_tasks:BaseTask"
    backend_cls = "app.messaging.disabled:NoResults"
    control_cls = "app.messaging.disabled:NoControl"

    def __init__(self) -> None:
        super().__init__("app", include=["app.tasks"])
        self.user_options["preload"].add(command_line.CHECK)

    def on_configure(self) -> None:
        self.add_defaults(build_task_config())
        with suppress(ClickException):
            self.add_defaults(build_broker_config(self.settings))

    def finalize(self, auto: bool = False) -> None:
        """Also imports the tasks, which Celery does only for a worker or beat."""
        if not self.finalized:
            self.loader.import_default_modules()
        super().finalize(auto)

    @cached_property
    def settings(self) -> BrokerSettings:
        """The process's settings. A worker replaces them with its own."""
        try:
            return BrokerSettings()
        except ValidationError as error:
            faults = "; ".join(f"{str(fault['loc'][0]).upper()}: {fault['msg']}" for fault in error.errors())
            raise ClickException(f"The environment does not name a broker. {faults}.") from None

    @cached_property
    def publisher(self) -> Publisher:
        return Publisher(self.settings)

    def use_publisher(self, publisher: Publisher) -> None:
        """Replaces the default publisher, and loads the parts of Celery for which the first message would wait."""
        self.publisher = publisher
        _ = (self.tasks, self.backend, self.AsyncResult, self.amqp.send_task_message)

    def send_task(self, name: str, args: Any = None, kwargs: Any = None, countdown: Any = None, **options: Any) -> Any:
        """Sends a task, also for ``delay()``, ``retry()`` and chains. Raises ``Unsupported`` or a broker error."""
        route = check_call(name, args, kwargs, options, self.tasks)
        following = check_chain(options.get("chain") or [], self.tasks)
        options |= build_publish_options(route, countdown)
        # Celery would copy the arguments, which include user IDs, into headers that tools display.
        options |= {"producer": self.publisher, "argsrepr": "(...)", "kwargsrepr": "{...}"}
        result = super().send_task(name, args, kwargs, **options)
        result.ignored = False  # Otherwise, get() would return None instead of raising Unsupported.
        sender = self.current_worker_task
        if sender and (delivery := sender.request.get("step_delivery")):
            delivery.record_publish([route, *following], args)
        if sender and sender.name == name:
            sender.request.resent_after_seconds = options.get("expiration")
        return result

    @cached_property
    def Worker(self) -> Any:
        return self.subclass_with_self("app.worker.worker:Worker")

    @cached_property
    def Beat(self) -> Any:
        return self.subclass_with_self("app.beat:Beat")


app = Application()
