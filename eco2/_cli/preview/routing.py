"""Reports what a change does to RabbitMQ's routing, whichever rules the stack's policy file enforces."""

from collections.abc import Hashable, Iterable, Iterator
from functools import partial

from eco2._cli.preview import queues
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Events, Json, Step
from eco2._routing.causes import Cause
from eco2._routing.findings import group_problems
from eco2._routing.losses import list_discards
from eco2._routing.objects import Problem
from infra.library.engine.resource_types import RABBITMQ_PREFIX
from policies.decoding import unwrap_properties
from policies.resources import Properties, Resource, Stack
from policies.topology import checks
from policies.topology.provider import PACKAGE
from policies.topology.specs import DEFAULTS, DURABLE_BY_WEBHOOK, REFERENCE, get_field, is_hidden, locate, omits_durable
from policies.topology.vhosts import read_topologies

_MUTABLE = ("pattern", "priority", "definition", "applyTo", "defaultQueueType")
"""The operator can update these. It cannot update any other field that the routing model reads."""
_ROUTING_KINDS = ("Queue", "Exchange", "Binding", "Vhost")
_LOSS = "open a way to lose messages"
_LOOP = "let messages loop"
_CAUSED_BY_LIMITS = (
    Cause.DROPPED_AT_LIMIT,
    Cause.DROPPED_WHEN_FULL,
    Cause.REFUSED_DEAD_LETTER,
    Cause.TEMPORARY_QUEUE,
    Cause.LIMIT_CYCLE,
)
_CHECKS = {
    "declare something that RabbitMQ would refuse": checks.find_refusals,
    "declare a RabbitMQ object twice": checks.find_duplicates,
    "declare something that RabbitMQ would ignore": checks.find_ignored,
    _LOOP: checks.find_loops,
    _LOSS: checks.find_losses,
}


def add_changes(report: Report, events: Events) -> None:
    """Adds the updates that the operator cannot apply, new routing problems, and the effects on each queue.

    Call it after ``add_failures``.
    """
    steps = [step for step in events.steps.values() if step.type.startswith((RABBITMQ_PREFIX, PACKAGE))]
    # A failed preview may lack resources, which would look like missing queues.
    is_complete = not events.errors and Section.REFUSED not in report.entries
    if is_complete and any(step.operation != "same" for step in steps):
        old = Stack(tuple(to_resource(step, step.old) for step in steps if step.old))
        new = Stack(tuple(to_resource(step, step.new) for step in steps if step.new))
        _add_problems(report, events, old, new)
        _add_lines(report, _LOSS, _list_new_discards(old, new))
        retained = [to_resource(step, step.old) for step in steps if _is_retained(step)]
        queues.add_changes(report, events.steps, old, Stack((*new.resources, *retained)) if retained else new)
    failed = {error.urn for error in events.errors}
    for step in steps:
        if step.operation == "update" and step.urn not in failed:
            _add_impossible_update(report, step)


def to_resource(step: Step, inputs: Json) -> Resource:
    properties = Properties(partial(unwrap_properties, inputs))
    resource = Resource(step.type, step.urn.rpartition("::")[2], step.urn, properties)
    resource.provider = (step.provider or step.old_provider).rpartition("::")[0]
    return resource


def _is_retained(step: Step) -> bool:
    """Such an object leaves the stack, but stays on the broker."""
    return step.operation == "delete" and bool(step.old_options.get("retainOnDelete"))


def _add_lines(report: Report, title: str, lines: Iterable[str]) -> None:
    if details := sorted(set(lines)):
        report.add(Section.SAFEGUARDS, title, details)


def _add_problems(report: Report, events: Events, old: Stack, new: Stack) -> None:
    for title, check in _CHECKS.items():
        known = set(map(_identify, check(old)))
        added = [problem for problem in check(new) if _identify(problem) not in known]
        findings = group_problems(
            problem for problem in added if title in (_LOSS, _LOOP) or problem.depends_on_broker or not problem.doubt
        )
        lines = (
            f"{events.steps[finding.subject.origin.urn].title}: {checks.format_finding(finding)}"
            for finding in findings
        )
        _add_lines(report, title, lines)


def _identify(problem: Problem) -> Hashable:
    """A problem that depends on the broker counts as new when its doubt changes, as with another image.

    A problem with a limit stays the same when its value changes, because the module ``queues`` compares the values.
    """
    subject = (problem.cause, problem.name, problem.root) if problem.cause in _CAUSED_BY_LIMITS else problem.text
    return problem.subject.origin.urn, subject, problem.doubt if problem.depends_on_broker else ""


def _list_new_discards(old: Stack, new: Stack) -> Iterator[str]:
    """Yields what the existing queues and exchanges start to drop."""
    before = read_topologies(old)
    for location, topology in read_topologies(new).items():
        if location not in before:
            continue
        previous = before[location].vhost
        known = {(type(target), target.name): list_discards(previous, target) for target in previous.destinations}
        for target in topology.vhost.destinations:
            if (key := (type(target), target.name)) in known:
                yield from (
                    text for way, text in list_discards(topology.vhost, target).items() if way not in known[key]
                )


def _add_impossible_update(report: Report, step: Step) -> None:
    """The operator's webhook refuses these. Without it, the broker refuses them, or keeps the old object too."""
    old = to_resource(step, step.old)
    new = to_resource(step, step.new)
    if new.kind not in DEFAULTS or new.is_patch:
        return
    fields = [
        name for name in DEFAULTS[new.kind] if name not in _MUTABLE and get_field(old, name) != get_field(new, name)
    ]
    if locate(old)[:2] != locate(new)[:2]:
        fields.append(REFERENCE)
    if "durable" in fields and (omits_durable(old) or omits_durable(new)):
        fields.remove("durable")
        reason = f"A queue's durability cannot change. An omitted spec.durable is true only if {DURABLE_BY_WEBHOOK}."
        report.add(Section.SAFEGUARDS, step.title, [reason])
    paths = [f"spec.{name}" for name in fields]
    if changed := [path for path in paths if not is_hidden(old, path) and not is_hidden(new, path)]:
        reason = (
            f"The topology operator cannot change {', '.join(changed)}. Add a new object, and then remove this one."
        )
        report.add(Section.REFUSED if new.kind in _ROUTING_KINDS else Section.SAFEGUARDS, step.title, [reason])
