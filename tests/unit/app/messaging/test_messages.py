"""Tests that a worker dead-letters invalid messages, whatever they contain."""

import json
from unittest.mock import Mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from kombu.message import Message

from app import clients, topology
from tests.common.app.brokers import work

ANYTHING = st.recursive(
    st.none() | st.integers() | st.text(max_size=5), lambda children: st.lists(children, max_size=4)
)
LINKS = st.lists(st.dictionaries(st.sampled_from(["task", "options", "args"]), ANYTHING), max_size=2)
BODIES = st.tuples(st.just(["a"]), st.just({}), st.fixed_dictionaries({"chain": LINKS | ANYTHING}))
VALID = '[["a"], {}, {}]'


@pytest.fixture(autouse=True)
def rewards(monkeypatch):
    step = Mock()
    monkeypatch.setattr(clients, "rewards", lambda: step)
    return step


def delivered(body, content_type="application/json", **headers):
    return Message(
        body,
        headers={"task": topology.REWARD_TASK.name, "id": "1"} | headers,
        content_type=content_type,
        content_encoding="utf-8",
        accept=["application/json"],
    )


def test_minimal_message_runs(celery, rewards):
    assert work(celery, delivered(VALID)) == "acknowledged"
    rewards.run.assert_called_once_with("a")


@pytest.mark.parametrize(
    "body",
    [
        '{"task": 1}',
        json.dumps({"task": topology.REWARD_TASK.name, "id": "1", "args": ["a"]}),
        '[["a", "b"], {}, {}]',
        '[["a"], {"argument": 1}, {}]',
        '[["a"], {}, {"callbacks": [{"task": "x"}]}]',
        '[["a"], {}, {"chain": "x"}]',
        '[["a"], {}, {"is_eager": true}]',
        '[["a"], {}]',
    ],
)
def test_unsupported_message_body_is_rejected(celery, rewards, body):
    assert work(celery, delivered(body)) == "rejected"
    rewards.run.assert_not_called()


@settings(max_examples=200, derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
@given(
    body=BODIES | ANYTHING | st.binary(max_size=20),
    headers=st.dictionaries(st.sampled_from(["retries", "root_id", "id", "timelimit", "headers", "stamps"]), ANYTHING),
)
def test_arbitrary_message_is_run_or_dead_lettered(celery, rewards, body, headers):
    rewards.reset_mock()
    end = work(celery, delivered(body if isinstance(body, bytes) else json.dumps(body), **headers))
    assert end == ("acknowledged" if rewards.run.called else "rejected")


def test_non_json_message_is_rejected(celery):
    assert work(celery, delivered(b"x", "application/x-python-serialize")) == "rejected"


def test_task_of_another_worker_is_rejected(celery):
    assert work(celery, delivered(VALID), worker="scan-worker") == "rejected"
