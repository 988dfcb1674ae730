"""Draws the scan queues of app/topology.py, and writes the diagram into the page on the architecture."""

import re
from dataclasses import replace
from pathlib import Path

from app import topology
from infra.library.rabbitmq.model import draw_topology
from infra.services.broker import convert_topology

PAGE = Path(__file__).parents[1] / "explanation" / "architecture.md"
_MARK = "<!-- Generated from app/topology.py by `make reference`. -->"


def draw_scan_queues() -> str:
    """Shows the steps, their dead-letter queues and the first retry delay. The others would hide the pattern."""
    steps = [task.queue for task in topology.SCAN_TASKS]
    retry = topology.SCAN_LADDER[0].name
    exchanges = {topology.SCAN.name, topology.DLX.name, retry}
    queues = {*steps, *map(topology.dead_letter_queue, steps), retry}
    whole = convert_topology(topology.ECO2)
    policies = [policy for policy in whole.policies if policy.name in (*steps, retry)]
    # Dead letters expire into archives, which are not shown.
    policies += [
        replace(policy, definition={"message-ttl": policy.definition["message-ttl"]})
        for policy in whole.policies
        if policy.name in map(topology.dead_letter_queue, steps)
    ]
    shown = replace(
        whole,
        exchanges=[exchange for exchange in whole.exchanges if exchange.name in exchanges],
        queues=[queue for queue in whole.queues if queue.name in queues],
        bindings=[binding for binding in whole.bindings if binding.queue in queues],
        policies=policies,
    )
    return draw_topology(shown, {step: [retry] for step in steps})


def render_page() -> str:
    before, after = re.split(rf"(?s){re.escape(_MARK)}\n+```mermaid\n.*?```", PAGE.read_text(encoding="utf-8"))
    return f"{before}{_MARK}\n\n```mermaid\n{draw_scan_queues()}```{after}"


if __name__ == "__main__":
    PAGE.write_text(render_page(), encoding="utf-8")
