"""Returns the verdict for a change of a stack. Both are inputs by URN."""

from eco2._cli.preview import risks, routing
from eco2._cli.preview.report import Report
from eco2._engine.events import Events, Step


def answer(stack, changes):
    # The report's time grows with the square of the stack's size, so the other namespaces are left out.
    namespaces = {None, *(get_namespace(stack.get(urn) or new) for urn, new in changes.items())}
    near = {urn: old for urn, old in stack.items() if get_namespace(old) in namespaces or "RabbitmqCluster::" in urn}
    steps = {urn: make_step(urn, stack.get(urn, {}), new) for urn, new in (near | changes).items()}
    report = Report("a stack")
    risks.add_changes(report, Events(steps), has_stand_ins=True)
    routing.add_changes(report, Events(steps))
    return {"verdict": report.text().partition(":")[0]}


def get_namespace(inputs):
    return inputs.get("metadata", {}).get("namespace")


def make_step(urn, old, new):
    operation = "same" if old is new else "update" if old and new else "create" if new else "delete"
    return Step(operation=operation, urn=urn, type=urn.split("::")[2].rpartition("$")[2], old=old, new=new)
