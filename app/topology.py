"""The application's exchanges, retry delays, tasks, queues, bindings and services, in that order.

Celery's configuration and the stack's resources are both computed from this module, so it needs only the standard
library. Its types, and the code that derives policies and permissions, are in app/topology_model.
"""

# Other modules import the names of app/topology_model from here.
# ruff: noqa: F401
# mypy: implicit-reexport

from dataclasses import replace
from datetime import timedelta
from itertools import pairwise

from .topology_model import model_timeout
from .topology_model.definitions import ApplyTo, Definitions, Policy, PolicyValue
from .topology_model.queues import MIB, UNLIMITED_DELIVERIES, WORK_DELIVERY_LIMIT, DeadLetters, Queue
from .topology_model.routing import DEFAULT_EXCHANGE, Binding, Exchange, ExchangeType, Topic
from .topology_model.services import NOTHING, Server, Service, anonymous_queue, any_of, check_workers, python_module
from .topology_model.tasks import RetryDelay, Task
from .topology_model.template import QueueTemplate, archive_queue, dead_letter_queue

VHOST = "eco2"

# Exchanges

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

# Retry delays

SCAN_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (1, 2, 4))
SCAN_WAITS = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (15, 30, 65, 180))
"""Longer delays for scans that hit the model's rate limits, which are usually per minute.

They differ from the reward delays, so that the lengths of those queues count only waiting rewards.
"""
REWARD_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (10, 60, 300))
_REWARD_RETRIES = tuple(retry for retry, times in zip(REWARD_LADDER, (12, 3, 1), strict=True) for _ in range(times))
"""Retries every 10 s for two minutes, about the time of a PostgreSQL failover, and then less often."""
WEBHOOK_LADDER = tuple(RetryDelay(delay=timedelta(seconds=s)) for s in (5, 120, 900, 3600, 10800, 21600, 50400))
"""The delays add up to about a day, which is how long a receiver may be unavailable."""

# Tasks

_SCAN_TTL = timedelta(hours=1)
"""Redis keeps a photo for less than an hour, so an older message could only fail."""
_REWARD_TTL = timedelta(hours=24)
_WEBHOOK_TTL = timedelta(days=2)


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
    name="scan.reward",
    exchange=REWARD.name,
    queue="scan.reward",
    ladder=_REWARD_RETRIES,
    worker="reward-worker",
    message_ttl=_REWARD_TTL,
)
WEBHOOK_TASK = Task(
    name="scan.webhook",
    exchange=WEBHOOK.name,
    queue="scan.webhook",
    ladder=WEBHOOK_LADDER,
    worker="webhook-worker",
    message_ttl=_WEBHOOK_TTL,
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

# Queues and bindings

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
_TEMPLATE = QueueTemplate(
    dead_letter_exchange=DLX.name,
    dead_letter_ttl=timedelta(days=7),
    archive_ttl=timedelta(days=30),
    work_bytes=256 * MIB,
    dead_letter_bytes=512 * MIB,
)

WEBHOOK_LIFETIME = sum(
    (retry.delay for retry in WEBHOOK_LADDER), _WEBHOOK_TTL + _TEMPLATE.dead_letter_ttl + _TEMPLATE.archive_ttl
)
"""How long a webhook can be sent: it waits in its queue, for its retries, as a dead letter, and in the archive."""

WORK_QUEUES = (
    *(_TEMPLATE.work_queue(task.queue, task.message_ttl) for task in (REPLAY_TASK, *CHAIN)),
    _TEMPLATE.work_queue(SAVE_OWNERSHIP, _REWARD_TTL),
    _TEMPLATE.work_queue(SAVE_CHARACTER, _REWARD_TTL),
    *(_TEMPLATE.work_queue(task.queue, task.message_ttl) for task in TASKS if task not in CHAIN),
)
RETRY_QUEUES = tuple(retry.build_queue(max_length_bytes=128 * MIB) for retry in _LADDERS)
_DEAD_SOURCES = (*(queue.name for queue in WORK_QUEUES), "unrouted")
DEAD_LETTER_QUEUES = tuple(_TEMPLATE.dead_letter_queue(name) for name in _DEAD_SOURCES)
ARCHIVES = tuple(_TEMPLATE.archive(name) for name in _DEAD_SOURCES)

_DEAD_SCANS_QUEUE = Queue(
    name=DEAD_SCANS,
    message_ttl=_SCAN_TTL,
    # If this queue rejected copies when full, it would block the original dead letters too.
    max_length_bytes=_TEMPLATE.work_bytes,
    drops_oldest=True,
)

_ALTERNATE_QUEUE = Queue(
    name=ALTERNATE.name,
    message_ttl=timedelta(milliseconds=1),
    dead_letters=DeadLetters(exchange=UNROUTED.name),
    max_length_bytes=_TEMPLATE.dead_letter_bytes,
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

ECO2 = Definitions(vhost=VHOST, exchanges=EXCHANGES, queues=QUEUES, bindings=BINDINGS)
POLICIES = ECO2.policies

# Kafka topics

SCAN_COMPLETED = Topic(name="scan.completed")
REWARD_GRANTED = Topic(name="reward.granted")
TOPICS = (SCAN_COMPLETED, REWARD_GRANTED)
MY = "my"
EVENT_GROUPS = (REWARD_TASK.queue, SAVE_OWNERSHIP, MY)
"""The Kafka consumer groups. The first two are named after the equivalent queues. MY writes the data for GET /me."""

# Services and their permissions


def worker_queues(worker: str) -> tuple[str, ...]:
    """Returns the queues of the tasks that name this worker."""
    return tuple(task.queue for task in (*TASKS, REPLAY_TASK) if task.worker == worker)


def worker_exchanges(worker: str) -> tuple[str, ...]:
    """Returns the exchanges through which a worker continues a scan's chain and retries its tasks."""
    onward = [following.exchange for task, following in pairwise(CHAIN) if task.worker == worker]
    retries = [retry.name for task in TASKS if task.worker == worker for retry in task.delays]
    return tuple(dict.fromkeys((*onward, *retries)))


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
        # It compares their lengths with the unfinished scans, to find lost messages.
        counts=tuple(task.queue for task in CHAIN),
    ),
    celery_worker("scan-worker", uses=(Server.REDIS, Server.MODEL)),
    _with_dead_letter_permissions(
        celery_worker("reward-worker", uses=(Server.REDIS, Server.CHARACTER), publishes=(REWARD_EVENTS.name,))
    ),
    celery_worker("webhook-worker", uses=(Server.REDIS,)),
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

check_workers((*TASKS, REPLAY_TASK), SERVICES)
