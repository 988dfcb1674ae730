"""Tests the rule of app/steps/delivery.py with random sequences of lost writes, redeliveries and task outcomes.

The tasks run in this process, under the worker's consumer and pool and on a real Redis. A list takes the place of the
queues, so that the seed alone determines the order of events.
"""

import asyncio
import uuid
from collections import Counter
from contextlib import closing
from functools import partial
from random import Random
from types import SimpleNamespace

import pytest
import redis
from celery.exceptions import Ignore, Reject, Retry

from app import clients, tasks, topology
from app.celery import app
from app.messaging.confirms import PublisherPool
from app.messaging.failures import Postponed
from app.messaging.publishing import Publisher
from app.model_client.errors import (
    BUSY,
    FAIL,
    RETRY,
)
from app.settings import BrokerSettings
from app.state import steps
from app.state.record import (
    QUARANTINE,
    STEP_OF_QUEUE,
    WORKER_STEPS,
    FinishResult,
    Reason,
    step_key,
    task_key,
    worker_heartbeat_key,
)
from app.state.scans import NewScan, ScanStore
from app.steps.base_tasks import StepTask
from app.steps.running import StepFailed, StepOutcome
from tests.common.app.brokers import FakeBroker, work

TTL_SECONDS = 3600
MAX_FAULTS = 6
MAX_TURNS = 100
TURNS_PER_LEASE = 4
RUN_ONCE = StepTask.run_once
ERRORS = (
    *(
        partial(StepFailed, Reason.MODEL_UNAVAILABLE, "500", decision)
        for decision in (RETRY, BUSY._replace(delay_seconds=1), FAIL)
    ),
    partial(Postponed, "not yet"),
    partial(Reject, requeue=True),
    redis.ConnectionError,
    Ignore,
    Retry,
)


class Scenario:
    """One scan on two workers. Another delivery can run in the middle of a step's work, which makes them concurrent."""

    def __init__(self, seed, state, api, run):
        self.random = Random(seed)
        self.scan_id = str(uuid.UUID(int=seed))
        self.state = state
        self.api = api
        self.run = run
        self.workers = [steps.StepStore(state, owner=owner, ttl_seconds=TTL_SECONDS) for owner in "ab"]
        self.keys = [task_key(self.scan_id), *(step_key(self.scan_id, step) for step in WORKER_STEPS)]
        self.now = 0
        self.faults = []
        self.snapshots = []
        self.queued = []
        self.dead = []
        self.running = []
        self.violations = []
        """The worker would catch an assertion that fails inside a task."""

    @property
    def status(self):
        return self.state.hget(task_key(self.scan_id), "status").decode()

    @property
    def has_ended(self):
        return self.status in ("completed", "failed")

    def play(self):
        self.state.flushdb()
        self.state.mset({worker_heartbeat_key(owner): 1 for owner in "ab"})
        self.run(self.api.accept(self.scan_id, NewScan(user="u1", digest="d")))
        tasks.scan_chain(self.scan_id).delay()
        self.drain()

    def drain(self):
        for turn in range(1, MAX_TURNS):
            if not self.queued and not self.dead:
                break
            if turn % TURNS_PER_LEASE == 0:
                self.expire_leases()
            if self.dead and (not self.queued or self.random.random() < 0.5):
                self.handle_dead_letter(self.dead.pop(0))
            else:
                self.deliver(self.queued.pop(self.random.randrange(len(self.queued))))
        if self.queued or self.dead or not self.has_ended:
            self.violations.append(f"the scan is {self.status}, with {len(self.queued)} queued messages")

    def publish(self, publication):
        if publication.routing_key in STEP_OF_QUEUE:
            broker = FakeBroker()
            broker.publish(publication)
            self.queued += broker.sent
            if self.running:
                self.running[-1].published += 1

    def deliver(self, message):
        self.state.delete(QUARANTINE)  # Its expiry would depend on the machine's speed.
        delivery = SimpleNamespace(message=message, worker=self.random.choice(self.workers), published=0)
        self.running.append(delivery)
        end = work(app, message.delivered())
        self.running.pop()
        if delivery.published > 1 or (end == "acknowledged" and not delivery.published and not self.has_ended):
            self.violations.append(f"{message.place[1]} was {end} after {delivery.published} publishes")
        if end == "requeued":
            self.queued.append(message)
        elif end == "rejected":
            self.dead.append(message)

    def handle_dead_letter(self, message):
        step = STEP_OF_QUEUE[message.place[1]]
        if self.run(self.api.fail_scan(self.scan_id, step, Reason.UNDELIVERABLE)) is FinishResult.BUSY:
            self.dead.append(message)

    def run_step(self, task, _work, scan_id):
        """Replaces ``run_once``, with faults before, during and after the step's work."""

        def faulty_work(*_):
            self.inject_faults(task, 0.5)
            return StepOutcome(output={}, result={"a": 1} if task.route == topology.ANSWER else None)

        self.inject_faults(task, 0.1)
        output = RUN_ONCE(task, faulty_work, scan_id)
        self.inject_faults(task, 0.1)
        return output

    def inject_faults(self, task, chance):
        self.snapshots.append({key: self.state.dump(key) for key in self.keys})
        faults = {
            "lost writes": self.lose_writes,
            "redelivery": lambda: self.queued.append(self.running[-1].message),
            "concurrent delivery": lambda: self.deliver(self.running[-1].message),
            "expired leases": self.expire_leases,
            "hang": self.hang,
            "error": self.raise_error,
            "retry": task.retry,
            "deferral": lambda: task.defer(Postponed("not yet")),
        }
        while len(self.faults) < MAX_FAULTS and self.random.random() < chance:
            self.faults.append(self.random.choice([*faults, "lost writes", "error"]))
            faults[self.faults[-1]]()

    def raise_error(self):
        raise self.random.choice(ERRORS)()

    def lose_writes(self):
        """Returns to an earlier state. Losing the write that ended the scan is a documented limit."""
        if not self.has_ended:
            del self.snapshots[self.random.randrange(len(self.snapshots)) + 1 :]
            self.state.delete(*self.keys)
            for key, value in self.snapshots[-1].items():
                if value:
                    self.state.restore(key, TTL_SECONDS * 1000, value)

    def expire_leases(self):
        self.now += steps.LEASE_SECONDS
        for key in self.keys:
            if self.state.hexists(key, "until"):
                self.state.hset(key, "until", 0)

    def hang(self):
        """The broker takes the message back, and the same worker must end the scan while this thread hangs."""
        self.workers = [self.running[-1].worker]
        self.queued.append(self.running[-1].message)
        self.drain()


@pytest.fixture
def play(application, monkeypatch):
    """Returns a function that plays a seed's scenario, in a Redis database that the application does not use."""
    options = application.redis().connection_pool.connection_kwargs
    address = {name: options[name] for name in ("host", "port", "password")} | {"db": 1}
    settings = BrokerSettings(rabbitmq_host="unused", rabbitmq_username="unused", rabbitmq_password="unused")
    monkeypatch.setitem(vars(app), "publisher", Publisher(settings))
    api_client = redis.asyncio.Redis(**address)
    api = ScanStore(api_client, ttl_seconds=TTL_SECONDS, outbox_max_entries=1)

    def play_seed(seed):
        scenario = Scenario(seed, state, api, loop.run_until_complete)
        monkeypatch.setattr(PublisherPool, "publish", scenario.publish)
        monkeypatch.setattr(StepTask, "run_once", lambda task, *args: scenario.run_step(task, *args))
        monkeypatch.setattr(clients, "step_store", lambda: scenario.running[-1].worker)
        monkeypatch.setattr(steps, "time", SimpleNamespace(monotonic=lambda: scenario.now))
        scenario.play()
        return scenario

    with redis.Redis(**address) as state, closing(asyncio.new_event_loop()) as loop:
        yield play_seed
        state.flushdb()
        loop.run_until_complete(api_client.aclose())


@pytest.mark.parametrize(
    "seeds", [range(60), pytest.param(range(60, 500), marks=pytest.mark.long)], ids=["few", "many"]
)
def test_scan_ends_after_any_sequence_of_faults(play, seeds):
    ends = Counter()
    for seed in seeds:
        scenario = play(seed)
        assert not scenario.violations, f"seed {seed}: {scenario.faults}"
        if not {"error", "retry"} & set(scenario.faults):
            assert scenario.status == "completed", f"seed {seed}: {scenario.faults}"
        ends[scenario.status] += 1
    assert ends["completed"] > ends["failed"] > 0
