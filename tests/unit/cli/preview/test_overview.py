"""Tests the output of a plain preview. tests/preview/test_preview.py has the real engine's output."""

from eco2._cli.preview.overview import describe_plan, group_advisories, omit_resources
from eco2._engine.events import Events
from tests.common.cli.steps import step


def finding(level: str, rule: str, name: str) -> str:
    return f"        - [{level}]  {rule}\n          Why.\n          Job {name}: a is b, wanted c\n"


def test_only_repeated_advisories_are_shortened() -> None:
    start = finding("mandatory", "a", "x") + finding("mandatory", "a", "y") + finding("advisory", "b", "x")
    end = finding("advisory", "c", "x") + "\nResources:"
    text = start + finding("advisory", "b", "y") + finding("advisory", "b", "z") + end
    assert group_advisories(text) == f"{start}          2 more like this: Job y, Job z\n{end}"


def test_advisories_of_one_rule_with_different_causes_are_all_shown() -> None:
    causes = ("x drops messages at its max-length", "x is not durable", "a is b, wanted c", "d is e, wanted f")
    text = "".join(finding("advisory", "loss", "x").replace("a is b, wanted c", cause) for cause in causes)
    assert group_advisories(text) == text


def test_omitting_resources_keeps_their_errors() -> None:
    error = " +  aws:s3:Bucket photos create error: denied\n"
    output = omit_resources(f" +  aws:s3:Bucket photos create \n{error}")
    assert output.startswith(f"{error}To list the resources")


def test_overview_counts_brokers_and_omits_empty_topics() -> None:
    steps = [
        step("create", "rabbitmq.com/v1beta1:RabbitmqCluster", new={"spec": {"replicas": 3}}),
        step("create", "aws:s3/bucket:Bucket"),
        step("create", "eco2:scan:Scan", is_component=True),
    ]
    _, *rows = describe_plan(Events({step.urn: step for step in steps}), "dev").splitlines()
    assert rows == ["  RabbitMQ    3 brokers", "  Other       1 AWS resource"]
