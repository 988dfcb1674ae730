"""Declares the random topologies on which the routing model agrees with a broker, split over two components."""

from contextlib import suppress
from dataclasses import replace
from random import Random

import pulumi
import pytest
from eco2 import Binding, Exchange, Policy, Queue, RabbitMQ, Vhost

from eco2._routing import objects
from eco2._routing.acceptance import identify
from eco2._routing.findings import list_problems
from eco2._routing.settings import CLASSIC, QUORUM
from eco2._routing.unrouted import is_for_unrouted
from eco2._routing.vhost import VhostModel
from infra.library.engine.errors import SettingsError
from tests.common.recording import record
from tests.containers.support.fixes import follow_fixes
from tests.containers.support.random_topologies import drop_refused, generate_objects

BATCH = 100


def generate_model(seed: int) -> VhostModel:
    """Follows tests/containers/test_routing_model.py, without what a broker refuses or a ``Vhost`` cannot declare."""
    random = Random(seed)
    empty = VhostModel(objects=[], default_queue_type=random.choice((CLASSIC, CLASSIC, QUORUM)), plugins=None)
    model = drop_refused(replace(empty, objects=generate_objects(random)))
    if seed % 2:
        *_, model = follow_fixes(random, model)
    declarable = [item for item in model.objects if not getattr(item, "is_operator", False)]
    return drop_refused(replace(model, objects=declarable))


def declare(model: VhostModel, accept: list[str], seed: int) -> None:
    """One component has the queues and their bindings. The other has the exchanges and the policies."""
    exchanges = [
        Exchange(name=item.name, type=item.type, arguments=item.arguments)
        for item in model.list_objects(objects.Exchange)
    ]
    queues = [
        Queue(
            name=item.name,
            type=model.get_type(item),
            arguments=item.arguments,
            durable=item.durable,
            auto_delete=item.auto_delete,
            defaults=False,
        )
        for item in model.queues.values()
    ]
    bindings = {
        repr(binding): binding
        for item in model.list_objects(objects.Binding)
        for end in [{"queue" if item.to_queue else "to_exchange": item.destination}]
        for binding in [Binding(exchange=item.source, routing_key=item.key, arguments=sort(item.arguments), **end)]
    }
    policies = [
        Policy(
            name=item.name,
            pattern=item.pattern,
            apply_to=item.apply_to,
            definition={key: pulumi.Output.from_input(value) for key, value in item.definition.items()}
            if seed % 3 == 0
            else item.definition,
            priority=item.priority,
        )
        for item in model.list_objects(objects.Policy)
    ]
    existing = [Exchange(name=exchange.name, existing=True) for exchange in exchanges]
    parts = [
        {"exchanges": existing, "queues": queues, "bindings": list(bindings.values())},
        {"exchanges": exchanges, "policies": policies},
    ]
    Random(seed).shuffle(parts)
    broker = RabbitMQ.existing("mq", namespace="mq")
    for name, part in zip("ab", parts, strict=True):
        Vhost(name, broker=broker, vhost="shop", accept=accept, **part)


def sort(arguments: dict) -> dict:
    return dict(sorted(arguments.items()))


def compare(seed: int) -> bool:
    """Returns whether the topology is correct."""
    model = generate_model(seed)
    problems = list_problems(model)
    mistakes = {identify(problem) for problem in problems if not problem.doubt}
    stack = record(lambda: declare(model, sorted(mistakes), seed))
    names = [queue.spec["name"] for queue in stack.of_kind("Queue")]
    assert sorted(name for name in names if not is_for_unrouted(name)) == sorted(model.queues), seed
    in_shared_vhost = [problem for problem in list_problems(replace(model, external=["*"])) if not problem.doubt]
    if in_shared_vhost:
        with suppress(SettingsError):
            record(lambda: declare(model, [], seed))
            pytest.fail(f"seed {seed}: {in_shared_vhost[0].text}")
    return not mistakes


@pytest.mark.parametrize(
    "seeds",
    [range(30), *(pytest.param(range(n, n + BATCH), marks=pytest.mark.long) for n in range(1000, 2000, BATCH))],
    ids=str,
)
def test_components_refuse_exactly_the_mistakes_of_the_model(seeds: range) -> None:
    assert {compare(seed) for seed in seeds} == {True, False}
