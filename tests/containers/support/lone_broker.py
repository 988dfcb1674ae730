"""Runs a broker of the selected series without the application."""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import httpx

from eco2._base.paths import Checkout
from eco2._base.processes import run
from eco2._cli.containers.compose import Compose
from eco2._cli.containers.engine import find_engine
from eco2._cli.containers.podman import PodmanCompose
from eco2._cli.containers.variables import STAND_IN
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from lab.clients.apis import open_management_client
from tests.common.clients import ROOT, wait_for
from tests.containers.support.application import free_ports, instance_name


class LoneBroker(NamedTuple):
    http: httpx.Client
    amqp_port: int
    metrics_port: int
    login: tuple[str, str]
    rabbitmqctl: Callable[..., str]


@contextmanager
def run_lone_broker(folder: Path, advanced_config: str = "", **variables: str) -> Iterator[LoneBroker]:
    compose = find_engine(replace(Checkout.locate_current(), called_in=folder))
    name = instance_name("broker")
    password = uuid.uuid4().hex
    ports = dict(zip((5672, 15672, 15692), free_ports(name), strict=False))
    options = [f"--publish=127.0.0.1:{outer}:{inner}" for inner, outer in ports.items()]
    options += [f"--env={name}={value}" for name, value in variables.items()]
    for file, text in (
        ("rabbitmq.conf", f"default_user = test\ndefault_pass = {password}\n"),
        ("advanced.config", advanced_config or (ROOT / "compose" / "advanced.config").read_text()),
        ("enabled_plugins", "[rabbitmq_management, rabbitmq_prometheus]."),
    ):
        (folder / file).write_text(text)
        options.append(f"--volume={folder / file}:/etc/rabbitmq/{file}:ro,z")

    def call_engine(*words: str) -> str:
        return run([compose.engine, *words], environment=compose.environment)

    container = call_engine("run", "--detach", *options, prepare_image(compose)).strip()
    try:
        wait_for("the broker runs", lambda: "Server startup complete" in call_engine("logs", container), 240, 2)
        with open_management_client(f"http://127.0.0.1:{ports[15672]}", ("test", password)) as http:
            rabbitmqctl = partial(call_engine, "exec", container, "rabbitmqctl")
            yield LoneBroker(http, ports[5672], ports[15692], ("test", password), rabbitmqctl)
    finally:
        call_engine("rm", "--force", "--volumes", container)


def prepare_image(compose: Compose) -> str:
    if isinstance(compose, PodmanCompose) and "RABBITMQ_IMAGE" not in os.environ:
        compose.environment["MODEL"] = STAND_IN
        compose.load_images()
    return compose.variables.get("RABBITMQ_IMAGE", NEWEST_IMAGE)
