"""Measures the API's routes and the operators' commands at a usual size and at ten times that size, in containers.

It prints the elapsed time, and the CPU time of the containers that do the work. It needs Linux and root.
"""

import argparse
import io
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from amqp import Message
from PIL import Image

from app import topology
from app.deadletters.broker import ConfirmingPublisher
from app.domain.rewards import Classification
from app.events import ScanCompleted, write_event
from app.messaging.confirms import Publication
from app.rules import RECYCLABLE
from eco2._base.console import say
from tests.bench.photo import photo
from tests.common.processes import group_seconds
from tests.common.rewards import CELERY, celery_headers, task_body
from tests.containers.support.application import API, BEAT, CHARACTER, REWARDS, Application, instance_name

SCALES = (1, 10)
REQUESTS = 20
"""A quick request is repeated, so that its CPU time can be measured."""
WORDS = "old broken toy with a swollen button battery, a glass lid and a half-empty can of butane in a paper bag"


class Case(NamedTuple):
    name: str
    size: str
    services: tuple[str, ...]
    run: Callable[[], object]
    repeats: int = 1


def list_routes(application: Application, scale: int) -> Iterator[Case]:
    def request(method: str, path: str, **options) -> Callable[[], object]:
        headers = {"X-User-ID": f"user-{scale}"}
        return lambda: application.scans.http.request(method, path, headers=headers, **options).raise_for_status()

    query = WORDS[: 10 * scale]
    yield Case("GET /items?q", f"{len(query)} characters", (API,), request("GET", f"/items?q={query}"), REQUESTS)
    picture = enlarge_photo(scale)
    upload = request("POST", "/classify/async", files={"image": picture})
    yield Case("POST /classify/async", f"{len(picture) // 1000:,} kB", (API,), upload, REQUESTS // 4)
    count = 1000 * scale
    store_scans(application, f"user-{scale}", count)
    replay_events(application, "my")
    services = (API, CHARACTER, "postgres")
    yield Case("GET /me", f"{count:,} past scans", services, request("GET", "/me"), REQUESTS)
    yield Case("DELETE /me", f"{count:,} past scans", services, request("DELETE", "/me"))


def list_replays(application: Application, scale: int) -> Iterator[Case]:
    count = 5000 * scale
    application.query("TRUNCATE events, my_scans")
    store_scans(application, "replayed", count)
    for consumer in ("my", "ownerships", "kafka"):
        name = f"events replay --consumer {consumer}"
        services = (CHARACTER, "postgres")
        yield Case(name, f"{count:,} events", services, lambda consumer=consumer: replay_events(application, consumer))


def list_dead_letter_commands(application: Application, scale: int) -> Iterator[Case]:
    count = 500 * scale
    add_dead_letters(application, count)
    for words in ("list", "archive --all", "archive --all --yes", "restore --all --yes", "discard --all --yes"):
        command = (REWARDS, "python", "-m", "app.deadletters", *words.split())
        services = (REWARDS, "rabbitmq")
        yield Case(f"deadletters {words}", f"{count:,} letters", services, lambda c=command: application.exec(*c))


def enlarge_photo(scale: int) -> bytes:
    picture = Image.open(io.BytesIO(photo()))
    output = io.BytesIO()
    picture.resize(tuple(round(side * scale**0.5) for side in picture.size)).save(output, "JPEG", quality=90)
    return output.getvalue()


def store_scans(application: Application, user: str, count: int) -> None:
    """Stores copies of one event, each with its own ID."""
    scan = ScanCompleted(
        task_id=str(uuid.uuid4()),
        user_id=user,
        classification=Classification(major_category=RECYCLABLE, middle_category="종이"),
        has_rules=True,
        insufficient=False,
        completed_at=datetime.now(UTC),
    )
    application.query(f"""
        INSERT INTO events (source, id, type, subject, time, event)
        SELECT '{scan.source}', id, '{scan.type}', '{user}', now(),
            replace('{write_event(scan).decode()}', '{scan.task_id}', id)
        FROM (SELECT gen_random_uuid()::text AS id FROM generate_series(1, {count})) AS ids
    """)


def replay_events(application: Application, consumer: str) -> None:
    application.exec(CHARACTER, "python", "-m", "app.events", "replay", "--from=2020-01-01", f"--consumer={consumer}")


def add_dead_letters(application: Application, count: int) -> None:
    queue = topology.dead_letter_queue(topology.REWARD_TASK.queue)
    bodies = (task_body({"task_id": str(uuid.uuid4())}) for _ in range(count))
    messages = (Message(body, application_headers=celery_headers(), delivery_mode=2, **CELERY) for body in bodies)
    with application.amqp() as connection:
        publisher = ConfirmingPublisher(connection)
        assert all(publisher.publish([Publication(topology.DLX.name, queue, message) for message in messages]))


def measure(application: Application, case: Case) -> str:
    pids = [application.processes(service)[0] for service in case.services]
    cpu_before = sum(map(group_seconds, pids))
    start = time.monotonic()
    for _ in range(case.repeats):
        case.run()
    elapsed = (time.monotonic() - start) / case.repeats
    cpu = (sum(map(group_seconds, pids)) - cpu_before) / case.repeats
    return f"{case.name:40}{case.size:>20}{elapsed:10.3f}{cpu:10.3f}"


SUBJECTS = {"routes": list_routes, "replays": list_replays, "dead-letters": list_dead_letter_commands}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.large_inputs", description=__doc__)
    parser.add_argument("--only", choices=SUBJECTS, help="measure only this subject")
    only = parser.parse_args().only
    with (
        tempfile.TemporaryDirectory() as folder,
        Application(instance_name("large"), Path(folder), for_tests=False) as application,
    ):
        application.stop(BEAT)  # It would replay the dead letters.
        say(f"{'':60}{'seconds':>10}{'CPU s':>10}")
        for subject in [only] if only else SUBJECTS:
            for scale in SCALES:
                for case in SUBJECTS[subject](application, scale):
                    say(measure(application, case))


if __name__ == "__main__":
    main()
