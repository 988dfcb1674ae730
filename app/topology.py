"""The single definition of every service, exchange, queue, binding, TTL, delivery limit and dead-letter route.

This module imports only the standard library, because both Celery's configuration (app/messaging/configuration.py) and
the Topology Operator's resources (infra/library/rabbitmq/topology.py) are computed from it. Only the task names in
app/tasks.py repeat a queue name.

The design follows from three RabbitMQ rules:

- A queue's arguments are immutable, so its only argument is its type. Everything that may change (TTL, delivery limit,
  dead-letter route, length) is in one policy per queue.
- Only the matching policy with the highest priority applies to a queue. Patterns are therefore anchored and escaped: an
  unanchored ``scan.vision`` would also match ``dlq.scan.vision``.
- Dead-lettering can lose messages when a broker dies, unless its strategy is ``at-least-once``. Quorum queues support
  that with ``overflow: reject-publish`` (https://www.rabbitmq.com/docs/quorum-queues#dead-lettering).
"""

import re
import uuid
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from itertools import pairwise

VHOST = "eco2"

UNLIMITED_DELIVERIES = -1
"""The delivery limit for queues that operators browse. Browsing counts as a delivery and must not drop a message."""

WORK_DELIVERY_LIMIT = 10
"""The limit is high because one worker crash counts against all 500 messages that the worker holds."""

MIB = 1024 * 1024

_SCAN_TTL = timedelta(hours=1)
"""Redis keeps a photo for one hour, so an older message could only fail."""
_REWARD_TTL = timedelta(hours=24)


class ExchangeType(StrEnum):
    DIRECT = "direct"
    FANOUT = "fanout"


@dataclass(frozen=True, kw_only=True)
class Exchange:
    """A durable exchange. ``alternate`` names the exchange that receives its unroutable messages."""

    name: str
    type: ExchangeType
    alternate: str | None = None


@dataclass(frozen=True, kw_only=True)
class DeadLetters:
    """The destination of a queue's dead letters. Without ``routing_key``, they keep their original key."""

    exchange: str
    routing_key: str | None = None


@dataclass(frozen=True, kw_only=True)
class Queue:
    """A durable quorum queue with the limits that its policy sets.

    ``message_ttl`` counts from a message's arrival in this queue. ``max_length_bytes`` limits the queue's size. A full
    queue rejects new messages with a negative confirm and drops nothing, unless ``drops_oldest`` is set.
    """

    name: str
    message_ttl: timedelta | None = None
    delivery_limit: int | None = WORK_DELIVERY_LIMIT
    dead_letters: DeadLetters | None = None
    max_length_bytes: int | None = None
    drops_oldest: bool = False
    """Use this only for queues of copies whose originals are kept elsewhere."""


@dataclass(frozen=True, kw_only=True)
class Binding:
    exchange: str
    queue: str
    routing_key: str = ""


class ApplyTo(StrEnum):
    """The values of a policy's ``applyTo`` that this topology uses."""

    QUORUM_QUEUES = "quorum_queues"
    EXCHANGES = "exchanges"


PolicyValue = str | int


@dataclass(frozen=True, kw_only=True)
class Policy:
    """A RabbitMQ policy. ``definition`` uses RabbitMQ's keys, with TTLs in milliseconds and lengths in bytes."""

    name: str
    pattern: str
    apply_to: ApplyTo
    definition: dict[str, PolicyValue]


@dataclass(frozen=True, kw_only=True)
class Task:
    """A Celery task and its queue. ``ladder`` lists the delay before each retry, and may repeat a delay."""

    name: str
    exchange: str
    queue: str
    ladder: tuple["RetryDelay", ...]
    worker: str = "scan-worker"
    """The service that runs the task. Its queues and its permissions follow from this."""
    waits: tuple["RetryDelay", ...] = ()
    """Further delays, for a task that is told how long to wait."""
    message_ttl: timedelta | None = _REWARD_TTL
    """A message that stays in the queue for longer is dead-lettered."""

    @property
    def delays(self) -> tuple["RetryDelay", ...]:
        """The retry queues that the task can use, shortest first."""
        return tuple(sorted({*self.ladder, *self.waits}, key=lambda retry: retry.delay))


@dataclass(frozen=True, kw_only=True)
class RetryDelay:
    """One retry delay: a fanout exchange and a queue of the same name, whose TTL is the delay.

    All messages in the queue have the same TTL. RabbitMQ expires messages only at the head of a queue, so a message
    with a longer TTL would block those behind it.

    The queue dead-letters to the default exchange with the original routing key, which returns the message to its work
    queue.
    """

    delay: timedelta

    @property
    def name(self) -> str:
        return f"retry.{int(self.delay.total_seconds())}s"


DEFAULT_EXCHANGE = ""
SCAN = Exchange(name="scan.direct", type=ExchangeType.DIRECT, alternate="alternate")
REWARD = Exchange(name="reward.direct", type=ExchangeType.DIRECT, alternate="alternate")
WEBHOOK = Exchange(name="webhook.direct", type=ExchangeType.DIRECT, alternate="alternate")
CHARACTER = Exchange(name="character.direct", type=ExchangeType.DIRECT, alternate="alternate")
CELERY = Exchange(name="celery", type=ExchangeType.DIRECT, alternate="alternate")
DLX = Exchange(name="dlx", type=ExchangeType.DIRECT, alternate="alternate")
REWARD_EVENTS = Exchange(name="reward.events", type=ExchangeType.FANOUT, alternate="alternate")
CHARACTER_CACHE = Exchange(name="character.cache", type=ExchangeType.FANOUT)
AUTHZ_FANOUT = Exchange(name="authz.fanout", type=ExchangeType.FANOUT)
ALTERNATE = Exchange(name="alternate", type=ExchangeType.FANOUT)
UNROUTED = Exchange(name="unrouted", type=ExchangeType.FANOUT)

SCAN_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (1, 2, 4))
SCAN_WAITS = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (15, 30, 65, 180))
"""Longer delays for scans that hit the model's rate limits, which are usually per minute.

They differ from the reward delays, so that the lengths of those queues count only waiting rewards.
"""
REWARD_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (10, 60, 300))
_REWARD_RETRIES = tuple(retry for retry, times in zip(REWARD_LADDER, (12, 3, 1), strict=True) for _ in range(times))
"""Retries every 10 s for two minutes, which covers a PostgreSQL failover, and then less often."""
WEBHOOK_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (5, 120, 900, 3600, 10800, 21600, 50400))
"""The delays add up to about a day, which is how long a receiver may be unavailable."""


def scan_step(name: str, *, worker: str = "scan-worker") -> Task:
    """Returns a step of a scan, whose queue has the same name. Add it to ``SCAN_TASKS``."""
    return Task(
        name=name,
        exchange=SCAN.name,
        queue=name,
        ladder=SCAN_LADDER,
        worker=worker,
        waits=SCAN_WAITS,
        message_ttl=_SCAN_TTL,
    )


VISION = scan_step("scan.vision")
RULE = scan_step("scan.rule")
ANSWER = scan_step("scan.answer")
REWARD_TASK = Task(
    name="scan.reward", exchange=REWARD.name, queue="scan.reward", ladder=_REWARD_RETRIES, worker="reward-worker"
)
WEBHOOK_TASK = Task(
    name="scan.webhook",
    exchange=WEBHOOK.name,
    queue="scan.webhook",
    ladder=WEBHOOK_LADDER,
    worker="webhook-worker",
    message_ttl=timedelta(days=2),
)

SCAN_TASKS = (VISION, RULE, ANSWER)
"""The steps of a scan, in order."""
if SCAN_TASKS[-1] != ANSWER:
    raise ValueError(f"Move {SCAN_TASKS[-1].name} before ANSWER in SCAN_TASKS, because ANSWER completes the scan.")
CHAIN = (*SCAN_TASKS, REWARD_TASK)
"""The tasks of every scan, in order."""
TASKS = (*CHAIN, WEBHOOK_TASK)
"""The tasks that have their own queue."""

DEFAULT_QUEUE = "celery"
REPLAY_TASK = Task(
    name="deadletters.replay",
    exchange=CELERY.name,
    queue=DEFAULT_QUEUE,
    ladder=(),
    worker="reward-worker",
    message_ttl=None,
)
"""The task that replays dead letters. celery-beat schedules it."""
SAVE_OWNERSHIP = "character.save_ownership"
SAVE_CHARACTER = "users.save_character"
REPLAYED_QUEUES = (REWARD_TASK.queue, SAVE_OWNERSHIP, SAVE_CHARACTER)
"""The work queues whose dead letters are replayed automatically."""
UNROUTED_QUEUE = "dlq.unrouted"
DEAD_SCANS = "scan.dead"
"""Receives copies of the scans' dead letters, so that the API can fail those scans at once (app/api/dead_letters.py).

The originals stay in their dead-letter queues for operators.
"""

_LADDERS = tuple(dict.fromkeys(retry for task in TASKS for retry in task.delays))
_DEAD_TTL = timedelta(days=7)
_ARCHIVE_TTL = timedelta(days=30)
_WORK_BYTES = 256 * MIB
_DEAD_BYTES = 512 * MIB
_RETRY_BYTES = 128 * MIB


def dead_letter_queue(queue: str) -> str:
    return f"dlq.{queue}"


def archive_queue(queue: str) -> str:
    return f"archive.{queue}"


def _define_work_queue(name: str, ttl: timedelta | None) -> Queue:
    return Queue(
        name=name,
        message_ttl=ttl,
        dead_letters=DeadLetters(exchange=DLX.name, routing_key=dead_letter_queue(name)),
        max_length_bytes=_WORK_BYTES,
    )


def _define_dead_letter_queue(name: str) -> Queue:
    return Queue(
        name=dead_letter_queue(name),
        message_ttl=_DEAD_TTL,
        delivery_limit=UNLIMITED_DELIVERIES,
        dead_letters=DeadLetters(exchange=DLX.name, routing_key=archive_queue(name)),
        max_length_bytes=_DEAD_BYTES,
    )


def _define_archive_queue(name: str) -> Queue:
    """Returns the archive of a queue. RabbitMQ deletes its messages after 30 days."""
    return Queue(name=archive_queue(name), message_ttl=_ARCHIVE_TTL, delivery_limit=UNLIMITED_DELIVERIES)


def _retry_queue(retry: RetryDelay) -> Queue:
    return Queue(
        name=retry.name,
        message_ttl=retry.delay,
        delivery_limit=None,
        dead_letters=DeadLetters(exchange=DEFAULT_EXCHANGE),
        max_length_bytes=_RETRY_BYTES,
    )


WORK_QUEUES = (
    *(_define_work_queue(task.queue, task.message_ttl) for task in (REPLAY_TASK, *CHAIN)),
    _define_work_queue(SAVE_OWNERSHIP, _REWARD_TTL),
    _define_work_queue(SAVE_CHARACTER, _REWARD_TTL),
    *(_define_work_queue(task.queue, task.message_ttl) for task in TASKS if task not in CHAIN),
)
RETRY_QUEUES = tuple(_retry_queue(retry) for retry in _LADDERS)
_DEAD_SOURCES = (*(queue.name for queue in WORK_QUEUES), "unrouted")
DEAD_LETTER_QUEUES = tuple(_define_dead_letter_queue(name) for name in _DEAD_SOURCES)
ARCHIVES = tuple(_define_archive_queue(name) for name in _DEAD_SOURCES)

_DEAD_SCANS_QUEUE = Queue(
    name=DEAD_SCANS,
    message_ttl=_SCAN_TTL,
    # If this queue rejected copies when full, it would block the original dead letters too.
    max_length_bytes=_WORK_BYTES,
    drops_oldest=True,
)

_ALTERNATE_QUEUE = Queue(
    name=ALTERNATE.name,
    message_ttl=timedelta(milliseconds=1),
    dead_letters=DeadLetters(exchange=UNROUTED.name),
    max_length_bytes=_DEAD_BYTES,
)
"""Every unroutable message passes through this queue, because dead-lettering removes a message's expiration.

An alternate exchange alone would keep it, so an unroutable retry would expire from dlq.unrouted within seconds.
"""

QUEUES = (*WORK_QUEUES, *RETRY_QUEUES, *DEAD_LETTER_QUEUES, *ARCHIVES, _DEAD_SCANS_QUEUE, _ALTERNATE_QUEUE)

EXCHANGES = (
    SCAN,
    REWARD,
    WEBHOOK,
    CHARACTER,
    CELERY,
    DLX,
    *(Exchange(name=retry.name, type=ExchangeType.FANOUT, alternate=ALTERNATE.name) for retry in _LADDERS),
    REWARD_EVENTS,
    CHARACTER_CACHE,
    AUTHZ_FANOUT,
    ALTERNATE,
    UNROUTED,
)

BINDINGS = (
    Binding(exchange=CELERY.name, queue=DEFAULT_QUEUE, routing_key=DEFAULT_QUEUE),
    *(Binding(exchange=task.exchange, queue=task.queue, routing_key=task.queue) for task in TASKS),
    *(Binding(exchange=REWARD_EVENTS.name, queue=queue) for queue in (SAVE_OWNERSHIP, SAVE_CHARACTER)),
    # Direct bindings let one queue's dead letters be replayed without sending a copy to the other queue.
    *(Binding(exchange=CHARACTER.name, queue=queue, routing_key=queue) for queue in (SAVE_OWNERSHIP, SAVE_CHARACTER)),
    *(Binding(exchange=retry.name, queue=retry.name) for retry in _LADDERS),
    *(
        Binding(exchange=DLX.name, queue=queue.name, routing_key=queue.name)
        for queue in (*DEAD_LETTER_QUEUES, *ARCHIVES)
    ),
    Binding(exchange=ALTERNATE.name, queue=ALTERNATE.name),
    Binding(exchange=UNROUTED.name, queue=UNROUTED_QUEUE),
    *(Binding(exchange=DLX.name, queue=DEAD_SCANS, routing_key=dead_letter_queue(task.queue)) for task in SCAN_TASKS),
    Binding(exchange=UNROUTED.name, queue=DEAD_SCANS),
)


@dataclass(frozen=True, kw_only=True)
class Topic:
    """A Kafka topic. Its name is the event type without the version."""

    name: str
    partitions: int = 3
    """The maximum number of concurrent consumers per group. Each user's events stay in order."""
    retention: timedelta = timedelta(days=7)
    """The event store keeps events independently of this."""


SCAN_COMPLETED = Topic(name="scan.completed")
REWARD_GRANTED = Topic(name="reward.granted")
TOPICS = (SCAN_COMPLETED, REWARD_GRANTED)
MY = "my"
EVENT_GROUPS = (REWARD_TASK.queue, SAVE_OWNERSHIP, MY)
"""The Kafka consumer groups. The first two are named after the equivalent queues. MY writes the data for GET /me."""


def _build_policy_definition(queue: Queue) -> dict[str, PolicyValue]:
    definition: dict[str, PolicyValue] = {}
    if queue.delivery_limit is not None:
        definition["delivery-limit"] = queue.delivery_limit
    if queue.message_ttl is not None:
        definition["message-ttl"] = int(queue.message_ttl / timedelta(milliseconds=1))
    if queue.max_length_bytes is not None:
        overflow = "drop-head" if queue.drops_oldest else "reject-publish"
        definition |= {"max-length-bytes": queue.max_length_bytes, "overflow": overflow}
    if queue.dead_letters is not None:
        definition |= {
            "dead-letter-exchange": queue.dead_letters.exchange,
            "dead-letter-strategy": "at-least-once",
        }
        if queue.dead_letters.routing_key is not None:
            definition["dead-letter-routing-key"] = queue.dead_letters.routing_key
    return definition


def _exact_match_regex(name: str) -> str:
    return f"^{re.escape(name)}$"


@dataclass(frozen=True, kw_only=True)
class Definitions:
    """The topology of one vhost. Its policies are derived from its queues and exchanges."""

    vhost: str
    exchanges: tuple[Exchange, ...]
    queues: tuple[Queue, ...]
    bindings: tuple[Binding, ...]

    @property
    def policies(self) -> tuple[Policy, ...]:
        return (
            *(
                Policy(
                    name=queue.name,
                    pattern=_exact_match_regex(queue.name),
                    apply_to=ApplyTo.QUORUM_QUEUES,
                    definition=_build_policy_definition(queue),
                )
                for queue in self.queues
            ),
            *(
                Policy(
                    # Queue and exchange policies share one namespace, and a retry exchange has the same name as its
                    # queue.
                    name=f"alternate.{exchange.name}",
                    pattern=_exact_match_regex(exchange.name),
                    apply_to=ApplyTo.EXCHANGES,
                    definition={"alternate-exchange": exchange.alternate},
                )
                for exchange in self.exchanges
                if exchange.alternate is not None
            ),
        )


ECO2 = Definitions(vhost=VHOST, exchanges=EXCHANGES, queues=QUEUES, bindings=BINDINGS)
POLICIES = ECO2.policies

WORK = Exchange(name="work", type=ExchangeType.DIRECT, alternate=ALTERNATE.name)
"""Routes to each queue of ``work_queues``, with the queue's name as the routing key."""


def work_queues(vhost: str, *names: str, message_ttl: timedelta = _REWARD_TTL) -> Definitions:
    """Returns a topology for your own service: work queues, dead-letter queues, archives and ``dlq.unrouted``.

    A message that stays in a work queue for longer than ``message_ttl`` is dead-lettered.
    """
    sources = (*names, UNROUTED.name)
    dead = (*map(_define_dead_letter_queue, sources), *map(_define_archive_queue, sources))
    return Definitions(
        vhost=vhost,
        exchanges=(WORK, DLX, ALTERNATE, UNROUTED),
        queues=(*(_define_work_queue(name, message_ttl) for name in names), *dead, _ALTERNATE_QUEUE),
        bindings=(
            *(Binding(exchange=WORK.name, queue=name, routing_key=name) for name in names),
            *(Binding(exchange=DLX.name, queue=queue.name, routing_key=queue.name) for queue in dead),
            Binding(exchange=ALTERNATE.name, queue=ALTERNATE.name),
            Binding(exchange=UNROUTED.name, queue=UNROUTED_QUEUE),
        ),
    )


NOTHING = "^$"
"""The permission pattern that grants nothing. RabbitMQ treats an empty pattern the same, but this one is explicit."""


class Server(StrEnum):
    """A server other than RabbitMQ that a service can connect to."""

    REDIS = "redis"
    POSTGRES = "postgres"
    CHARACTER = "character"
    MODEL = "model"
    KAFKA = "kafka"
    """Its clients run only if Kafka is the event bus."""


@dataclass(frozen=True, kw_only=True)
class Service:
    """A service, its connections and its permissions on the broker. Its RabbitMQ user has the service's name.

    ``publishes`` lists exchanges, and ``consumes`` lists queues. ``listens`` lists fanout exchanges, for each of which
    every process declares one exclusive queue. A service may declare nothing else, so Celery's remote control is
    disabled (app/messaging/configuration.py).

    ``counts`` lists the queues whose length the service reads with a passive declare. Since RabbitMQ 4.2.7 and 4.3.1,
    that requires some permission on the queue. The service gets ``write``, which allows neither consuming from the
    queue nor changing it.
    """

    name: str
    namespace: str
    publishes: tuple[str, ...] = ()
    consumes: tuple[str, ...] = ()
    listens: tuple[str, ...] = ()
    counts: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    """The container's command. It is empty for a third-party image."""
    uses: tuple[Server, ...] = ()
    """The servers that the NetworkPolicies let it connect to."""
    logs_in_as: str | None = None
    """The service whose RabbitMQ user it shares, if it has no permissions of its own."""
    traced: bool = True
    """Whether it sends traces if the stack has a collector."""
    measured: bool = True
    """Whether Prometheus scrapes it."""
    is_job: bool = False

    @property
    def broker_user(self) -> str | None:
        """The name of its RabbitMQ user, or None if it does not connect to RabbitMQ."""
        has_permissions = any((self.publishes, self.consumes, self.listens, self.counts))
        return self.name if has_permissions else self.logs_in_as

    @property
    def configure(self) -> str:
        return any_of((), self._exclusive_queue_patterns)

    @property
    def write(self) -> str:
        # Binding a queue requires write permission on the queue and read permission on the exchange.
        return any_of((*self.publishes, *self.counts), self._exclusive_queue_patterns)

    @property
    def read(self) -> str:
        return any_of((*self.consumes, *self.listens), self._exclusive_queue_patterns)

    @property
    def _exclusive_queue_patterns(self) -> tuple[str, ...]:
        """The name patterns of the exclusive queues that the service declares."""
        return tuple(re.escape(f"{exchange}.") + _UNIQUE for exchange in self.listens)


_UNIQUE = "[0-9a-f-]{36}"


def anonymous_queue(exchange: str) -> str:
    """Returns a unique name for the queue through which one process listens to a fanout exchange."""
    return f"{exchange}.{uuid.uuid4()}"


def any_of(names: tuple[str, ...], patterns: tuple[str, ...] = ()) -> str:
    """Returns a regular expression that matches exactly one of ``names`` or ``patterns``."""
    alternatives = (*map(re.escape, names), *patterns)
    return f"^({'|'.join(alternatives)})$" if alternatives else NOTHING


def worker_queues(worker: str) -> tuple[str, ...]:
    """Returns the queues of the tasks that name this worker."""
    return tuple(task.queue for task in (*TASKS, REPLAY_TASK) if task.worker == worker)


def worker_exchanges(worker: str) -> tuple[str, ...]:
    """Returns the exchanges through which a worker continues a scan's chain and retries its tasks."""
    onward = [following.exchange for task, following in pairwise(CHAIN) if task.worker == worker]
    retries = [retry.name for task in TASKS if task.worker == worker for retry in task.delays]
    return tuple(dict.fromkeys((*onward, *retries)))


def python_module(module: str, *arguments: str) -> tuple[str, ...]:
    """Returns the command that runs a module."""
    return ("python", "-m", module, *arguments)


def celery_worker(name: str, *, uses: tuple[Server, ...] = (), publishes: tuple[str, ...] = ()) -> Service:
    """Returns the service that runs the tasks whose ``worker`` is ``name``. Add it to ``ALL_SERVICES``.

    ``publishes`` lists the exchanges that it needs in addition to those for the chain and for retries.
    """
    return Service(
        name=name,
        namespace="scan",
        # Without -Q, the RabbitMQ user selects the queues, so the command also suits an image with other steps.
        command=("celery", "-A", "app", "worker"),
        uses=uses,
        publishes=(*publishes, *worker_exchanges(name)),
        consumes=worker_queues(name),
    )


def _with_dead_letter_permissions(service: Service) -> Service:
    """Lets a service's user move dead letters, both manually and automatically (app/deadletters)."""
    return replace(
        service,
        publishes=(*service.publishes, SCAN.name, REWARD.name, WEBHOOK.name, CHARACTER.name, CELERY.name, DLX.name),
        consumes=(*service.consumes, *(queue.name for queue in (*DEAD_LETTER_QUEUES, *ARCHIVES))),
        # It replays their dead letters only while their consumers keep up.
        counts=(SAVE_OWNERSHIP, SAVE_CHARACTER),
    )


def _character_job(name: str, command: tuple[str, ...], *, logs_in_as: str | None = None) -> Service:
    return Service(
        name=name,
        namespace="character",
        command=command,
        uses=(Server.POSTGRES,),
        logs_in_as=logs_in_as,
        traced=False,
        measured=False,
        is_job=True,
    )


ALL_SERVICES = (
    Service(name="gateway", namespace="scan"),
    Service(
        name="scan-api",
        namespace="scan",
        command=python_module("app.api"),
        uses=(Server.REDIS, Server.CHARACTER),
        publishes=(SCAN.name, WEBHOOK.name),
        consumes=(DEAD_SCANS,),
    ),
    celery_worker("scan-worker", uses=(Server.REDIS, Server.MODEL)),
    _with_dead_letter_permissions(
        celery_worker("reward-worker", uses=(Server.REDIS, Server.CHARACTER), publishes=(REWARD_EVENTS.name,))
    ),
    celery_worker("webhook-worker"),
    Service(
        name="celery-beat",
        namespace="scan",
        command=python_module("app.beat"),
        publishes=(CELERY.name,),
        traced=False,
    ),
    Service(
        name="character",
        namespace="character",
        command=python_module("app.character"),
        uses=(Server.POSTGRES,),
        publishes=(CHARACTER_CACHE.name,),
        listens=(CHARACTER_CACHE.name,),
    ),
    _character_job("character-migration", python_module("app.character.migrate")),
    _character_job("character-warm-up", python_module("app.character.catalogue", "reload"), logs_in_as="character"),
    Service(
        name="character-worker",
        namespace="character",
        command=python_module("app.savers", "character"),
        uses=(Server.POSTGRES,),
        consumes=(SAVE_OWNERSHIP,),
    ),
    Service(
        name="users-worker",
        namespace="character",
        command=python_module("app.savers", "users"),
        uses=(Server.POSTGRES,),
        consumes=(SAVE_CHARACTER,),
    ),
    Service(
        name="authz",
        namespace="auth",
        command=python_module("app.authz", "serve"),
        uses=(Server.REDIS,),
        publishes=(AUTHZ_FANOUT.name,),
        listens=(AUTHZ_FANOUT.name,),
        traced=False,
    ),
    Service(
        name="kafka-connect",
        namespace="events",
        uses=(Server.KAFKA, Server.POSTGRES),
        traced=False,
        measured=False,
    ),
    Service(
        name="outbox",
        namespace="events",
        command=python_module("app.kafka.outbox"),
        uses=(Server.KAFKA, Server.POSTGRES),
        traced=False,
    ),
    Service(
        name="events-worker",
        namespace="events",
        command=python_module("app.kafka"),
        uses=(Server.KAFKA, Server.POSTGRES, Server.REDIS, Server.CHARACTER),
    ),
    Service(name="builtin-model", namespace="scan", command=python_module("app.builtin_model"), traced=False),
)
"""All services and Jobs. Their network flows, ServiceMonitors, tracing and mesh membership follow from this."""

SERVICES = tuple(service for service in ALL_SERVICES if service.broker_user == service.name)
"""The services that have their own RabbitMQ user. Each user has only the permissions that it needs."""


def _check_workers() -> None:
    """Raises ``ValueError`` if no service would run a task."""
    consumed = {service.name: service.consumes for service in SERVICES}
    for task in (*TASKS, REPLAY_TASK):
        if task.queue not in consumed.get(task.worker, ()):
            raise ValueError(
                f"The task {task.name} names the worker {task.worker!r}, which is not declared as a worker. "
                f"Correct the name, or add celery_worker({task.worker!r}) to ALL_SERVICES."
            )


_check_workers()
