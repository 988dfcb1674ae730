"""Tests what `eco2 deploy` decides between its preview and its update."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.release import deploy
from eco2._cli.release.deleted_messages import DeletedMessages
from eco2._cli.stack import Stack, load_stack
from eco2._engine.events import Events, Message, Step
from eco2._engine.history import Update
from eco2._engine.pulumi import Pulumi
from eco2._engine.state import State
from eco2._project.project import create_project

QUEUE = "kubernetes:rabbitmq.com/v1beta1:Queue"
DELETION = Step(operation="delete", urn=f"dev::shop::{QUEUE}::mail", type=QUEUE, old={"metadata": {"name": "mail"}})


@pytest.fixture
def update(monkeypatch):
    run = Mock(return_value=State())
    monkeypatch.setattr(deploy.WatchedUpdate, "run", run)
    return run


@pytest.fixture
def stack(tmp_path, monkeypatch, update):
    """Returns a deployed stack of a new project. Its preview deletes a queue."""
    monkeypatch.setattr(State, "read", lambda _: State(({"urn": DELETION.urn, "type": QUEUE},)))
    monkeypatch.setattr(Stack, "cluster", lambda _: Mock(get_context_name=lambda: "test"))
    monkeypatch.setattr(Pulumi, "preview", lambda *_: Events(has_summary=True, steps={DELETION.urn: DELETION}))
    create_project(Checkout.locate_current(), tmp_path / "shop", "celery")
    return load_stack(tmp_path / "shop", "dev")


@pytest.mark.parametrize("yes", [False, True])
def test_data_loss_is_refused_without_any_setting(stack, update, yes, capsys):
    with pytest.raises(CliError, match="add --allow-data-loss"):
        deploy.deploy(replace(stack, declared={}), [], {}, {}, yes=yes)
    output = capsys.readouterr().out
    assert "Blocked:" in output
    assert "Cannot tell how many messages" in output
    update.assert_not_called()


def test_warning_is_shown_although_nothing_changes(stack, monkeypatch, capsys):
    events = Events(has_summary=True, warnings=[Message("", "eco2:clientCidr is not a setting")])
    monkeypatch.setattr(Pulumi, "preview", lambda *_: events)
    deploy.deploy(stack, [], {}, {}, yes=True)
    assert "warning: eco2:clientCidr is not a setting" in capsys.readouterr().out


def test_accepted_data_loss_is_deployed_without_a_warning(stack, update, capsys):
    deploy.deploy(stack, [], {}, {}, yes=True, allows_data_loss=True)
    assert "warning" not in capsys.readouterr().out
    update.assert_called_once()


def test_uncounted_queue_is_not_deleted_as_an_empty_one(stack, update, capsys):
    with pytest.raises(CliError, match=r"nothing was deployed.*run the workflow manually"):
        deploy.deploy(stack, [], {}, {}, yes=True, allows_data_loss=True, requires_empty_queues=True)
    assert "Blocked:" in capsys.readouterr().out
    update.assert_not_called()


def test_message_that_arrives_during_the_update_stops_the_deletions(stack, update, monkeypatch, capsys):
    counts = [DeletedMessages(["mail: 0"], may_exist=False), DeletedMessages(["mail: 1"], may_exist=True)]
    monkeypatch.setattr(deploy, "count_deleted_messages", Mock(side_effect=counts))
    with pytest.raises(CliError, match="nothing was deleted"):
        deploy.deploy(stack, [], {}, {}, yes=True, allows_data_loss=True, requires_empty_queues=True)
    assert "mail: 1" in capsys.readouterr().out
    [call] = update.call_args_list
    assert f"--exclude={DELETION.urn}" in call.args


def test_requiring_empty_queues_adds_no_update_if_no_queue_is_deleted(stack, update, monkeypatch):
    monkeypatch.setattr(Pulumi, "preview", lambda *_: Events(has_summary=True))
    deploy.deploy(stack, [], {}, {}, yes=True, requires_empty_queues=True)
    update.assert_called_once()


def test_rolled_back_image_needs_a_careful_review(stack, monkeypatch, capsys):
    monkeypatch.setattr(Pulumi, "preview", lambda *_: Events(has_summary=True))
    rollback = Update({"shop:image": "shop:1"}, has_succeeded=True, is_rollback=True)
    release = Update({"shop:image": "shop:2"}, has_succeeded=True, is_rollback=False)
    deploy.deploy(stack.with_settings(release.settings), [rollback, release], {}, {}, yes=True)
    output = capsys.readouterr().out
    assert "Review carefully:" in output
    assert "was rolled back\n    shop:2" in output


def test_image_of_an_earlier_release_needs_a_careful_review(stack, monkeypatch, capsys):
    monkeypatch.setattr(Pulumi, "preview", lambda *_: Events(has_summary=True))
    new, old = (Update({"shop:image": image}, has_succeeded=True, is_rollback=False) for image in ("shop:2", "shop:1"))
    for release, expected in ((old, "Review carefully:"), (new, "No changes:")):
        deploy.deploy(stack.with_settings(release.settings), [new, old], {}, {}, yes=True)
        assert expected in capsys.readouterr().out


def test_dry_run_has_the_same_guards_and_updates_nothing(stack, update):
    with pytest.raises(CliError, match="add --allow-data-loss"):
        deploy.deploy(stack, [], {}, {}, yes=True, is_dry_run=True)
    deploy.deploy(stack, [], {}, {}, yes=True, allows_data_loss=True, is_dry_run=True)
    update.assert_not_called()
