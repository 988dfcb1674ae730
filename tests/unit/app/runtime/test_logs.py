import json
import logging

from app.runtime.logs import JsonFormatter, current_task_id


def log_line(message: str, *args: object, error: Exception | None = None) -> dict[str, str]:
    record = logging.LogRecord(
        "app", logging.WARNING, __file__, 1, message, args, (type(error), error, None) if error else None
    )
    text = JsonFormatter().format(record)
    assert "\n" not in text, "the record spans several lines"
    parsed: dict[str, str] = json.loads(text)
    return parsed


def test_log_record_is_one_json_line() -> None:
    logged = log_line("step %s\nis done", "scan")
    assert (logged["level"], logged["logger"], logged["message"]) == ("WARNING", "app", "step scan\nis done")


def test_log_line_includes_task_id() -> None:
    token = current_task_id.set("some-id")
    assert log_line("done")["task_id"] == "some-id"
    current_task_id.reset(token)
    assert "task_id" not in log_line("done")


def test_log_line_includes_exception() -> None:
    assert "ValueError: no" in log_line("failed", error=ValueError("no"))["exception"]


def test_log_line_has_only_the_beginning_of_a_scan_id() -> None:
    scan_id = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b30"
    token = current_task_id.set(scan_id)
    logged = log_line("cannot serve /task/%s/status", scan_id, error=KeyError(f"task:{scan_id}"))
    current_task_id.reset(token)
    assert logged["task_id"] == "3f2b8f9e"
    assert logged["message"] == "cannot serve /task/3f2b8f9e/status"
    assert logged["exception"] == "KeyError: 'task:3f2b8f9e'"
