"""A report shows why a program has failed, wherever Pulumi has put the cause."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._cli.preview import failures, tracebacks
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Events

EXIT = "an unhandled error occurred: Program exited with non-zero exit code: 1"
TRACEBACK = """Traceback (most recent call last):
  File "/shop/stacks/__main__.py", line 7, in <module>
    connect("hunter2")
NameError: name 'connect' is not defined"""


def list_errors(*errors: str, stderr: str = "") -> list[str]:
    events = Events(has_summary=True)
    for severity, texts in (("info#err", stderr.splitlines()), ("error", errors)):
        for text in texts:
            diagnostic = {"severity": severity, "message": f"<{{%reset%}}>{text}\n<{{%reset%}}>"}
            events.feed(json.dumps({"diagnosticEvent": diagnostic}).encode() + b"\n")
    report = Report("stack dev")
    failures.add_failures(report, events)
    return report.entries.get(Section.ERRORS, {}).get("Pulumi", [])


@pytest.mark.parametrize("error", [EXIT, "policy pack not started"])
def test_traceback_on_stderr_becomes_one_line(error: str) -> None:
    assert list_errors(error, stderr=TRACEBACK)[-1] == "stacks/__main__.py:7: NameError: name 'connect' is not defined"


def test_message_on_stderr_is_shown_without_its_secret() -> None:
    assert list_errors(EXIT, stderr="no redis://:hunter2@cache") == [EXIT, "no redis://:[secret]@cache"]


def test_exit_code_is_shown_only_without_another_cause() -> None:
    assert list_errors("replicas must be odd", EXIT) == ["replicas must be odd"]
    assert list_errors(EXIT) == [EXIT]


def test_stderr_of_a_successful_preview_is_no_error() -> None:
    assert not list_errors(stderr=TRACEBACK)


def test_exception_before_its_frames_is_kept() -> None:
    error = 'Invalid archive:\n  File "/site-packages/pulumi/value.py", line 5, in parse\n    raise Error('
    assert list_errors(error) == ["pulumi/value.py:5: Invalid archive:"]


@settings(derandomize=True, deadline=None, database=None)
@given(st.text("ab :\n", max_size=20), st.integers(1, 3))
def test_traceback_keeps_its_exception_and_loses_its_source(noise: str, count: int) -> None:
    assert tracebacks.shorten(noise) == noise
    text = tracebacks.shorten("\n".join([noise, *[TRACEBACK] * count, noise]))
    assert text.count("NameError") == 1
    assert "hunter2" not in text
