"""Changes a topology as the fixes of its findings say, by reading their printed text."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from random import Random
from typing import Any

from eco2._routing.findings import list_problems
from eco2._routing.objects import Binding, Declared, Exchange, Policy, Problem, Queue
from eco2._routing.settings import LENGTHS, QUORUM
from eco2._routing.vhost import VhostModel
from tests.containers.support.random_topologies import PARKED, drop_refused

_MOST_FIXES = 10
_KINDS = (Policy, Exchange, Queue, Binding)
_Fix = Callable[[VhostModel, Queue], VhostModel]


def _swap(model: VhostModel, old: Declared, new: Declared) -> VhostModel:
    return replace(model, objects=[new if item is old else item for item in model.objects])


def _add(model: VhostModel, *items: Declared) -> VhostModel:
    return replace(model, objects=sorted([*model.objects, *items], key=lambda item: _KINDS.index(type(item))))


def _change(model: VhostModel, queue: Queue, settings: Mapping[str, Any]) -> VhostModel:
    """Changes each setting where it comes from, or else adds an argument. None removes a setting."""
    for key, value in settings.items():
        queue = model.queues[queue.name]
        source = model.find_source(queue, key) or queue
        field, name = ("definition", key) if isinstance(source, Policy) else ("arguments", f"x-{key}")
        values = {own: kept for own, kept in {**getattr(source, field), name: value}.items() if kept is not None}
        model = _swap(model, source, replace(source, **{field: values}))
    return model


def _set(**settings: Any) -> _Fix:
    return lambda model, queue: _change(model, queue, {key.replace("_", "-"): settings[key] for key in settings})


def _remove_lengths(model: VhostModel, queue: Queue) -> VhostModel:
    return _change(model, queue, dict.fromkeys(LENGTHS))


def _remove_limits(model: VhostModel, queue: Queue) -> VhostModel:
    limits = model.list_limits(queue)
    return _change(model, queue, {key: -1 if key == "delivery-limit" else None for key in limits})


def _declare_parking(model: VhostModel) -> VhostModel:
    if PARKED in model.queues:
        return model
    queue = Queue(name=PARKED, arguments={"x-queue-type": "classic"})
    return _add(model, Exchange(name=PARKED, type="fanout"), queue, Binding(source=PARKED, destination=PARKED))


def _park(model: VhostModel, queue: Queue) -> VhostModel:
    return _change(_declare_parking(model), queue, {"dead-letter-exchange": PARKED})


def _bind_parking(model: VhostModel, queue: Queue) -> VhostModel:
    """Binds a queue that gets all dead letters, if the exchange's type allows that."""
    exchange = model.exchanges.get(model.settings[queue].get("dead-letter-exchange", ""))
    if not exchange or exchange.type == "direct":
        return _park(model, queue)
    return _add(_declare_parking(model), Binding(source=exchange.name, destination=PARKED, key="#"))


def _add_delay(model: VhostModel, queue: Queue) -> VhostModel:
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name}
    delay = Queue(name=f"retry.{queue.name}", arguments={"x-queue-type": "classic", "x-message-ttl": 1, **route})
    model = model if delay.name in model.queues else _add(model, delay)
    arguments = {**queue.arguments, **route, "x-dead-letter-routing-key": delay.name}
    return _swap(model, queue, replace(queue, arguments=arguments))


def _make_permanent(model: VhostModel, queue: Queue) -> VhostModel:
    return _change(_swap(model, queue, replace(queue, auto_delete=False, durable=True)), queue, {"expires": None})


def _use_quorum_queue(model: VhostModel, queue: Queue) -> VhostModel:
    return _change(_make_permanent(model, queue), queue, {"queue-type": QUORUM, "overflow": "reject-publish"})


FIXES: dict[str, _Fix] = {
    "add a dead-letter exchange": _park,
    "remove the limit": _remove_limits,
    "remove the length limit": _remove_lengths,
    "turn that limit off": _remove_limits,
    "set overflow to reject-publish": _set(overflow="reject-publish"),
    "drop-head": _set(overflow="drop-head"),
    "use a quorum queue with overflow reject-publish": _use_quorum_queue,
    "set delivery-limit to -1": _set(delivery_limit=-1),
    "without expires and auto-delete": _make_permanent,
    "remove expires": _set(expires=None),
    "declare the queue as durable": _make_permanent,
    "bind a queue that matches": _bind_parking,
    "correct the name": _park,
    "to the name of a queue": _park,
    "remove a ttl": _set(message_ttl=None),
    "end the route in a queue without": _park,
    "also route the dead letters": _bind_parking,
    "add a delay queue": _add_delay,
    "its own retry queue": _add_delay,
}
"""How to follow each phrase of a fix."""


def list_options(model: VhostModel) -> list[tuple[Problem, str]]:
    """Returns each problem of a queue with each phrase of its fix."""
    problems = (problem for problem in list_problems(model) if problem.name in model.queues)
    ordered = sorted(problems, key=lambda problem: (problem.name, problem.cause.id, problem.fix))
    return [(problem, phrase) for problem in ordered for phrase in FIXES if phrase in problem.fix.lower()]


def follow_fix(model: VhostModel, problem: Problem, phrase: str) -> VhostModel:
    return drop_refused(FIXES[phrase](model, model.queues[problem.name]))


def follow_fixes(random: Random, model: VhostModel) -> Iterator[VhostModel]:
    """Yields the topology before the first fix, and after each one. A fix may lead to another finding."""
    yield model
    for _ in range(_MOST_FIXES):
        if not (options := list_options(model)):
            return
        model = follow_fix(model, *random.choice(options))
        yield model
