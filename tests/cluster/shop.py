"""Deploys the Celery example, and checks its features."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from eco2._base.paths import Checkout, read_environment
from lab.clients.shell import Shell
from tests.common.clients import ROOT, Json
from tests.common.package import UvTool

ANSWERS = {
    "delay": "5",
    "retry": "order 42 was charged at attempt 3",
    "chain": "10",
    "chord": "90",
    "queue reports": "1",
}
"""The output of app/demo.py, except for the countdown."""


@dataclass
class Shop:
    """The example project, with its lab running."""

    package: UvTool
    output: str = ""
    """The output of the last ``eco2 lab up``."""

    @property
    def folder(self) -> Path:
        return self.package.folder / "shop"

    @cached_property
    def shell(self) -> Shell:
        return Shell(read_environment(Checkout(ROOT, called_in=self.folder)))

    def run_shell(self, command: str) -> str:
        return self.package.run_shell(command, "shop").stdout

    def up(self, *options: str) -> None:
        self.output = self.run_shell(" ".join(["eco2 lab up", *options]))

    def edit(self, file: str, change: Callable[[str], str]) -> None:
        path = self.folder / file
        path.write_text(change(path.read_text()))

    def python(self, *arguments: str) -> str:
        """Runs Python code in a worker of the queue ``celery``."""
        return self.shell.kubectl("exec", "-n=shop", "deployment/shop-worker-default", "--", "python", *arguments)

    def value(self, expression: str) -> Json:
        found: Json = json.loads(self.python("-c", f"from app.tasks import *; print(json.dumps({expression}))"))
        return found

    def workers(self, part: str) -> list[Json]:
        return self.shell.list_pods("shop", f"shop-worker-{part}")

    def log(self, pod: Json) -> str:
        return self.shell.kubectl("logs", "-n=shop", pod["metadata"]["name"])

    def brokers(self) -> list[Json]:
        return self.shell.list_pods("mq", "rabbitmq")


def assert_each_feature_works(printed: str) -> None:
    answers = dict(line.split(": ") for line in printed.splitlines())
    countdown = re.fullmatch(r"9 after (\S+) s", answers.pop("countdown"))
    assert answers == ANSWERS
    assert countdown, printed
    assert float(countdown[1]) >= 3
