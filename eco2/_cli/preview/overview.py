"""Shortens the output of a plain preview, and says what its plan contains."""

import io
import re
import textwrap
from collections import Counter, defaultdict
from typing import NamedTuple, TextIO

from eco2._cli.preview.advisories import extract_cause
from eco2._cli.preview.differences import get_value_at_path
from eco2._engine.events import Events, Step, is_default_provider

_BROKER = "rabbitmq.com/RabbitmqCluster"
_TOPICS = {
    "RabbitMQ": {
        _BROKER: "broker",
        "rabbitmq.com/Exchange": "exchange",
        "rabbitmq.com/Queue": "queue",
        "rabbitmq.com/Binding": "binding",
        "rabbitmq.com/User": "user",
    },
    "Workloads": {
        "apps/Deployment": "Deployment",
        "apps/StatefulSet": "StatefulSet",
        "batch/Job": "Job",
        "postgresql.cnpg.io/Cluster": "PostgreSQL cluster",
    },
    "Network": {
        "core/Service": "Service",
        "networking.k8s.io/NetworkPolicy": "NetworkPolicy",
    },
    "Monitoring": {
        "monitoring.coreos.com/ServiceMonitor": "ServiceMonitor",
        "monitoring.coreos.com/PodMonitor": "PodMonitor",
        "monitoring.coreos.com/PrometheusRule": "PrometheusRule",
    },
}
"""The rows of the overview, each with its kinds and their nouns."""
_PACKAGES = {"kubernetes": "Kubernetes object", "aws": "AWS resource", "pulumi": "provider"}
_COLOR = re.compile(r"\x1b\[[0-9;]*m")
_ADVISORY = re.compile(r" +- \[advisory\].*?  (?P<rule>\S+)")
_MESSAGE_INDENT = " " * 10
_WIDTH = 120


class AdvisoryFilter(io.StringIO):
    """Passes Pulumi's output on, with only the first advisory of each cause."""

    def __init__(self, target: TextIO) -> None:
        super().__init__()
        self._target = target
        self._unfinished_line = ""
        self._advisories: list[list[str]] = []
        """The lines of each advisory that has not been written yet."""

    def isatty(self) -> bool:
        return self._target.isatty()

    def write(self, text: str) -> int:
        *lines, self._unfinished_line = (self._unfinished_line + text).split("\n")
        for line in lines:
            self._add_line(line)
        self._target.flush()
        return len(text)

    def close(self) -> None:
        if not self.closed:
            self._write_advisories()
            self._target.write(self._unfinished_line)
        super().close()

    def _add_line(self, line: str) -> None:
        plain = _COLOR.sub("", line)
        if _ADVISORY.match(plain):
            self._advisories.append([line])
        elif self._advisories and plain.startswith(_MESSAGE_INDENT):
            self._advisories[-1].append(line)
        else:
            self._write_advisories()
            self._target.write(f"{line}\n")

    def _write_advisories(self) -> None:
        by_cause = defaultdict(list)
        for advisory in map(_parse_advisory, self._advisories):
            by_cause[advisory.rule, advisory.cause].append(advisory)
        for first, *others in by_cause.values():
            self._target.writelines(f"{line}\n" for line in first.lines)
            if others:
                names = ", ".join(dict.fromkeys(other.resource for other in others))
                text = f"{len(others)} more like this: {names}"
                lines = textwrap.wrap(text, _WIDTH - len(_MESSAGE_INDENT), break_on_hyphens=False)
                self._target.writelines(f"{_MESSAGE_INDENT}{line}\n" for line in lines)
        self._advisories = []


class _Advisory(NamedTuple):
    lines: list[str]
    rule: str
    cause: str
    resource: str


def _parse_advisory(lines: list[str]) -> _Advisory:
    """Eco²'s findings start with their resource. For other packs, Pulumi names it after the rule."""
    heading, *body = (_COLOR.sub("", line) for line in lines)
    _, rule, resource = _ADVISORY.split(heading, maxsplit=1)
    names = (line.partition(": ")[0] for line in body if ", wanted " in line)
    cause = "\n".join(map(extract_cause, body))
    return _Advisory(lines, rule, cause, next(names, resource).strip(" ()") or "the stack")


def describe_plan(events: Events, stack: str) -> str:
    """Returns a few lines that count the planned resources by topic."""
    rows = {topic: Counter(dict.fromkeys(kinds.values(), 0)) for topic, kinds in _TOPICS.items()}
    rows["Other"] = Counter()
    for step in events.steps.values():
        if not step.is_component and not is_default_provider(step.urn):
            topic, noun = _classify(step)
            replicas = get_value_at_path(step.new, "spec.replicas")
            rows[topic][noun] += replicas if step.kind == _BROKER and isinstance(replicas, int) else 1
    lines = [f"  {topic:<12}{_format_counts(counts)}" for topic, counts in rows.items() if counts.total()]
    heading = f"Nothing was deployed. The plan of the stack {stack} contains{':' if lines else ' no resources.'}"
    return "\n".join([heading, *lines])


def _classify(step: Step) -> tuple[str, str]:
    for topic, kinds in _TOPICS.items():
        if step.kind in kinds:
            return topic, kinds[step.kind]
    package = step.type.partition(":")[0]
    return "Other", _PACKAGES.get(package, f"{package} resource")


def _format_counts(counts: Counter[str]) -> str:
    return ", ".join(f"{count} {noun if count == 1 else _pluralize(noun)}" for noun, count in counts.items() if count)


def _pluralize(noun: str) -> str:
    return f"{noun[:-1]}ies" if noun.endswith("y") else f"{noun}s"
