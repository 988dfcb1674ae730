"""The report repeats no secret that a program or a stack's file has in plain text."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._cli.preview import failures
from eco2._cli.preview.settings import Settings, add_setting_changes
from eco2._engine.events import Events, Message
from tests.common.cli.steps import pod, report_of, step

SECRETS = st.text("QXZ059-_.!%+", min_size=8, max_size=300).map("Zq{}".format)
DEPLOYMENT = "apps/v1:Deployment"


def variable(name: str, value: str) -> tuple[str, Any]:
    return DEPLOYMENT, pod(env=[{"name": name, "value": value}])


PLACES = {
    "password": lambda secret: variable("DB_PASSWORD", secret),
    "key": lambda secret: variable("STRIPE_KEY", secret),
    "url": lambda secret: variable("CACHE", f"redis://user:{secret}@cache/0"),
    "query": lambda secret: variable("HOOK", f"https://hooks.example/?token={secret}&a=1"),
    "connection string": lambda secret: variable("DB", f"host=db password={secret} user=shop"),
    "option": lambda secret: (DEPLOYMENT, pod(args=[f"--password={secret}"])),
    "option and value": lambda secret: (DEPLOYMENT, pod(args=["--api-key", secret])),
    "configuration": lambda secret: ("core/v1:ConfigMap", {"data": {"a.conf": f"port 1\nrequirepass {secret}\n"}}),
    "json": lambda secret: ("core/v1:ConfigMap", {"data": {"a.json": f'{{"password": "{secret}"}}'}}),
    "private key": lambda secret: ("core/v1:ConfigMap", {"data": {"a": f"-----BEGIN PRIVATE KEY-----\n{secret}\n"}}),
    "cloud": lambda secret: ("aws:rds/cluster:Cluster", {"masterPassword": secret}),
}


@pytest.mark.parametrize("place", PLACES)
@settings(derandomize=True, deadline=None, database=None, max_examples=15)
@given(SECRETS)
def test_added_and_changed_secrets_are_hidden(place: str, secret: str) -> None:
    (kind, old), (_, new) = PLACES[place](f"{secret}Zq"), PLACES[place](secret)
    for change in (step("update", kind, old, new), step("update", kind, {"other": 1}, new)):
        assert "Zq" not in (text := report_of(change).text())
        assert "secret" in text


def test_secret_setting_is_also_hidden_where_its_name_is_harmless() -> None:
    report = report_of()
    add_setting_changes(report, Settings({}, None, {}), Settings({"shop:dbPassword": "hunter2"}, None, {}))
    failures.add_failures(report, Events(errors=[Message("", "cannot log in with hunter2")]))
    assert "hunter2" not in report.text()


def test_traceback_loses_its_source_lines() -> None:
    traceback = (
        'Traceback (most recent call last):\n  File "/shop/stacks/__main__.py", line 7, in <module>\n'
        '    connect("hunter2")\n  File "/venv/site-packages/db.py", line 1, in connect\n    raise Error\nError: no'
    )
    failures.add_failures(report := report_of(), Events(errors=[Message("", traceback)]))
    assert "\n    stacks/__main__.py:7: Error: no\n" in report.text()
    assert "hunter2" not in report.text()


def test_names_of_secrets_stay_readable() -> None:
    reference = {"name": "DB_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "database", "key": "password"}}}
    assert (
        '{name: "database", key: "password"}'
        in report_of(step("update", DEPLOYMENT, pod(), pod(env=[reference]))).text()
    )
