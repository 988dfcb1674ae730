"""Recognises the access that ``CeleryApp`` gives to every worker, so that another worker or queue needs no review.

Access is usual if the app already had it, apart from the names of its workers and queues.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from eco2._cli.preview import access, pods
from eco2._cli.preview.differences import get_value_at_path
from eco2._cli.preview.report import Report
from eco2._engine.events import Step

_APP = "eco2:celery:CeleryApp"


def omit_usual_access(report: Report, step: Step, stack: list[Step], lines: list[str]) -> list[str]:
    """Returns those lines of ``find_added_access`` that need a review."""
    if not lines or _APP not in step.parent_types:
        return lines
    children = [other for other in stack if _APP in other.parent_types]
    roles = dict(_list_roles(children))
    existing = set()
    for other in children:
        if other.old and _generalize(other.title, roles) == _generalize(step.title, roles):
            creation = replace(other, operation="create", old={}, new=other.old)
            existing |= {_generalize(line, roles) for line in access.find_added_access(report, creation, [])}
    return [line for line in lines if _generalize(line, roles) not in existing]


def _list_roles(children: list[Step]) -> Iterator[tuple[str, str]]:
    """Yields each worker and queue as a line of access names it, with a text that is the same for all of the app's."""
    for step in children:
        inputs = step.new or step.old
        if step.kind == "rabbitmq.com/Queue":
            yield f"({re.escape(str(get_value_at_path(inputs, 'spec.name')))})", "(a queue)"
        elif step.kind == "apps/Deployment":
            prefix = f"{pods.get_object(inputs, 'metadata.labels').get('app.kubernetes.io/name')}-worker-"
            if (name := str(step.metadata.get("name"))).startswith(prefix):
                yield name, f"{prefix}*"


def _generalize(text: str, roles: dict[str, str]) -> str:
    # One name can be the start of another.
    for name in sorted(roles, key=len, reverse=True):
        text = text.replace(name, roles[name])
    return text
