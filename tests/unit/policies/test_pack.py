"""Tests the pack's framework: rule names, messages, secrets, unknown values, and the table in its README.md."""

import importlib
import re
from pathlib import Path

import pytest
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime import rpc
from pulumi.runtime.proto import analyzer_pb2

from policies import decoding
from policies.judging import evaluate_rule
from policies.pack import Analyzer
from policies.readme import README, updated_readme
from policies.registry import RULES
from policies.resources import UNKNOWN, Resource, Stack
from policies.rule import Setting, Violations, rule
from tests.common.policies.pack import kubernetes
from tests.common.policies.pack import rule as named
from tests.common.recording import SECRET, SPECIAL

QUEUE = kubernetes("Queue", "scan-vision", {"type": "classic", "password": "hidden"}, secrets=["spec.password"])


@rule("Queue", remedy="Declare it anew", wanted=Setting("quorum", "the type"))
def require_quorum(queue: Resource, wanted: str) -> Violations:
    """Queues are quorum queues.

    What else there is to say of it is not for the table.
    """
    for key in ("type", "password"):
        yield queue.make_violation(f"spec.{key}", wanted)


@rule("Queue", remedy="Nobody can")
def require_nothing(queue: Resource) -> Violations:
    """It crashes."""
    raise KeyError("nobody")
    yield


def test_message_names_resource_property_value_and_fix() -> None:
    report = evaluate_rule(require_quorum, QUEUE, {})[0]
    assert report.message == "Queue scan/scan-vision: spec.type is classic, wanted quorum. Declare it anew"
    assert report.urn == QUEUE.urn


def test_secret_is_never_shown() -> None:
    assert [report.message for report in evaluate_rule(require_quorum, QUEUE, {})][1].startswith(
        "Queue scan/scan-vision: spec.password is [secret], wanted"
    )


def test_stack_setting_overrides_rule_default() -> None:
    assert "wanted classic" in evaluate_rule(require_quorum, QUEUE, {"wanted": "classic"})[0].message


def test_crashing_rule_is_reported_and_blocks_change() -> None:
    (report,) = evaluate_rule(require_nothing, QUEUE, {})
    assert report.message == "the rule require-nothing itself failed, KeyError: 'nobody'"


def test_unknown_value_is_no_violation() -> None:
    assert not evaluate_rule(require_quorum, kubernetes("Queue", "q", {"type": UNKNOWN, "password": [UNKNOWN]}), {})


def test_stack_rule_reports_resource_urn() -> None:
    @rule(remedy="Do it")
    def require_it(stack: Stack) -> Violations:
        """It is there."""
        yield stack.resources[0].make_violation("spec.type", "quorum")

    assert evaluate_rule(require_it, Stack((QUEUE,)), {})[0].urn == QUEUE.urn


def test_properties_are_decoded_once_with_secrets_and_unknown_values(monkeypatch: pytest.MonkeyPatch) -> None:
    message = Struct()
    message.update({"port": 5672, "image": rpc.UNKNOWN, "data": {"key": {SPECIAL: SECRET, "value": "x"}}})
    properties = decoding.decode_properties(message)
    assert dict(properties) == {"port": 5672, "image": UNKNOWN, "data": {"key": "x"}}
    assert properties.secrets == {"data.key"}
    assert isinstance(properties["port"], int)
    monkeypatch.setattr(decoding.json_format, "MessageToDict", None)
    assert properties["port"] == 5672


def test_properties_are_decoded_lazily(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoding.json_format, "MessageToDict", None)
    decoding.decode_properties(Struct())


def test_rule_names_are_unique_and_start_with_verb() -> None:
    names = [rule.name for rule in RULES]
    assert len(set(names)) == len(names)
    verbs = "require|forbid|limit|protect|keep|spread|cover|enforce"
    assert all(re.fullmatch(rf"({verbs})(-[a-z0-9]+)+", name) for name in names)


def test_every_rule_has_description_and_fix() -> None:
    for each_rule in RULES:
        assert each_rule.description.endswith("."), each_rule.name
        assert not each_rule.remedy.endswith("."), f"{each_rule.name}: the remedy ends with a period"
        assert not re.search(r"\.py\b|infra/|app/", each_rule.remedy), (
            f"{each_rule.name}: the remedy names a source file"
        )


def test_readme_rule_table_is_up_to_date() -> None:
    assert README.read_text() == updated_readme(README.read_text()), "it is stale: python -m policies.readme"


def test_every_rule_has_passing_and_failing_case() -> None:
    modules = [
        importlib.import_module(f"tests.unit.policies.{file.stem}") for file in Path(__file__).parent.glob("test_*")
    ]
    cases = [case for module in modules for case in getattr(module, "CASES", [])]
    assert {"enforce-queue-style", *(case.rule for case in cases)} == {rule.name for rule in RULES}


@pytest.mark.parametrize(
    ("level", "expected"), [("DISABLED", []), ("ADVISORY", ["ADVISORY"]), ("REMEDIATE", ["MANDATORY"])]
)
def test_analyzer_checks_the_stacks_inputs_at_the_configured_level(level: str, expected: list[str]) -> None:
    analyzer = Analyzer([named("protect-data")])
    assert "exempt" in analyzer.GetAnalyzerInfo(None, None).policies[0].configSchema.properties
    configuration = analyzer_pb2.ConfigureAnalyzerRequest()
    configuration.policyConfig["protect-data"].enforcementLevel = analyzer_pb2.EnforcementLevel.Value(level)
    analyzer.Configure(configuration, None)
    inputs = analyzer_pb2.AnalyzeRequest(type=QUEUE.type, urn=QUEUE.urn)
    inputs.properties.update({"metadata": {"name": "orders"}})
    assert not analyzer.Analyze(inputs, None).diagnostics
    without_outputs = analyzer_pb2.AnalyzeStackRequest()
    without_outputs.resources.add(type=QUEUE.type, urn=QUEUE.urn)
    found = analyzer.AnalyzeStack(without_outputs, None).diagnostics
    assert [analyzer_pb2.EnforcementLevel.Name(diagnostic.enforcementLevel) for diagnostic in found] == expected
    assert all("Queue orders: protect is false" in diagnostic.message for diagnostic in found)
