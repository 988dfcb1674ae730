"""Tests that the commands in the pods of Eco² and a CeleryApp act on the dead letters of their dry runs."""

import re
import subprocess
import sys
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import amqp
import pytest

from app import topology
from infra.library.celery.vhost import DEAD
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.common.clients import wait_for
from tests.containers.support import celery_shop
from tests.containers.support.alarms import disk_alarm
from tests.containers.support.application import REWARDS, Application

ID = re.compile("[0-9a-f-]{36}")


@dataclass
class Pod:
    execute: Callable[[list[str]], subprocess.CompletedProcess[str]]
    connect: Callable[[], amqp.Connection]
    exchange: str
    dead_letter_queue: str
    retry: str

    def run(self, typed: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        result = self.execute(typed.split())
        assert result.returncode == code, result.stdout + result.stderr
        return result

    def add_dead_letters(self, count: int) -> list[str]:
        ids = [str(uuid.UUID(int=number)) for number in range(count)]
        with self.connect() as connection:
            channel = connection.channel()
            for task_id in ids:
                message = amqp.Message('["안녕"]'.encode(), application_headers={"id": task_id})
                channel.basic_publish(message, self.exchange, self.dead_letter_queue)
            self.expect(count)
        return ids

    def expect(self, count: int) -> None:
        with self.connect() as connection:
            declare = connection.channel().queue_declare
            wait_for(f"{count} dead letters", lambda: declare(self.dead_letter_queue, passive=True)[1:] == (count, 0))


@pytest.fixture(params=["eco2", "celery"])
def pod(request: pytest.FixtureRequest, application: Application, tmp_path: Path, clean_queues: None) -> Iterator[Pod]:
    login = application.amqp()
    address = f"127.0.0.1:{application.port('rabbitmq', 5672)}"

    def connect_to(vhost: str) -> Callable[[], amqp.Connection]:
        return lambda: amqp.Connection(address, login.userid, login.password, virtual_host=vhost)

    if request.param == "eco2":
        yield Pod(
            lambda words: application.exec(REWARDS, "python", "-m", "app.deadletters", *words, check=False),
            connect_to(topology.VHOST),
            topology.DLX.name,
            topology.dead_letter_queue(topology.VISION.queue),
            retry="archive",
        )
        return
    shop = celery_shop.Shop(application, tmp_path)
    shop.declare()
    command = [sys.executable, str(celery_shop.mounted_launcher(tmp_path)), "letters"]
    options = {"env": shop.env(celery_shop.DEFAULT), "capture_output": True, "encoding": "utf-8", "timeout": 120}
    yield Pod(
        lambda words: subprocess.run([*command, *words], check=False, **options),
        connect_to(celery_shop.VHOST),
        DEAD,
        dead_letter_queue("celery"),
        retry="retry",
    )
    shop.delete()


def test_discard_deletes_exactly_the_letters_of_its_dry_run(pod: Pod) -> None:
    ids = pod.add_dead_letters(300)
    planned = pod.run("discard --all --limit 3")
    assert sorted(ID.findall(planned.stdout)) == ids[:3]
    pod.run(f"discard --all --yes --selection {planned.stderr.split()[-1]}")
    assert sorted(ID.findall(pod.run("list --limit 1000").stdout)) == ids[3:]


@pytest.mark.long
def test_limit_moves_the_letters_of_the_dry_run_in_a_long_queue(pod: Pod) -> None:
    ids = pod.add_dead_letters(3000)
    assert '"안녕"' in pod.run("show").stdout
    planned = pod.run(f"{pod.retry} --all --limit 3")
    assert sorted(ID.findall(planned.stdout)) == ids[:3]
    pod.run(f"{pod.retry} --all --limit 3 --yes")
    assert sorted(ID.findall(pod.run("list --limit 3000").stdout)) == ids[3:]
    stale = pod.execute(["discard", "--all", "--yes", "--selection", planned.stderr.split()[-1]])
    assert stale.returncode
    assert "nothing was changed" in stale.stderr
    pod.expect(2997)
    pod.run("discard --all --yes")
    pod.expect(0)


@pytest.mark.long
def test_alarm_stops_a_retry_and_hides_no_letter(pod: Pod, application: Application) -> None:
    ids = pod.add_dead_letters(3)
    with disk_alarm(application):
        blocked = pod.execute([pod.retry, "--all", "--yes"])
        assert blocked.returncode
        assert "alarm blocks all publishers" in blocked.stderr
        assert sorted(ID.findall(pod.run("list").stdout)) == ids
