"""Tests the end of a plain preview. tests/preview/test_preview.py has the real engine's output."""

import io

from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._cli.preview.overview import AdvisoryFilter, describe_plan
from eco2._engine.events import Events
from tests.unit.cli.preview.steps import step


def finding(level: str, rule: str, name: str) -> str:
    return f"        - \x1b[38;5;3m[{level}]  {rule}\x1b[0m\n          Why.\n          Job {name}: a is b, wanted c\n"


@settings(derandomize=True, deadline=None, database=None, max_examples=30)
@given(st.integers(1, 300))
def test_only_repeated_advisories_are_shortened_however_the_output_is_split(size: int) -> None:
    start = finding("mandatory", "a", "x") + finding("mandatory", "a", "y") + finding("advisory", "b", "x")
    end = finding("advisory", "c", "x") + "\nResources:"
    text = start + finding("advisory", "b", "y") + finding("advisory", "b", "z") + end
    target = io.StringIO()
    with AdvisoryFilter(target) as output:
        for index in range(0, len(text), size):
            output.write(text[index : index + size])
    assert target.getvalue() == f"{start}          2 more like this: Job y, Job z\n{end}"


def test_advisories_of_one_rule_with_different_causes_are_all_shown() -> None:
    causes = ("x drops messages at its max-length", "x is not durable", "a is b, wanted c", "d is e, wanted f")
    text = "".join(finding("advisory", "loss", "x").replace("a is b, wanted c", cause) for cause in causes)
    target = io.StringIO()
    with AdvisoryFilter(target) as output:
        output.write(text)
    assert target.getvalue() == text


def test_overview_counts_brokers_and_omits_empty_topics() -> None:
    steps = [
        step("create", "rabbitmq.com/v1beta1:RabbitmqCluster", new={"spec": {"replicas": 3}}),
        step("create", "aws:s3/bucket:Bucket"),
        step("create", "eco2:scan:Scan", is_component=True),
    ]
    _, *rows = describe_plan(Events({step.urn: step for step in steps}), "dev").splitlines()
    assert rows == ["  RabbitMQ    3 brokers", "  Other       1 AWS resource"]
