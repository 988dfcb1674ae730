"""Tests which images a plain update refuses. tests/cluster/test_pipeline.py uses the real engine."""

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest

from infra.library.engine import replaced_images
from infra.library.engine.errors import SettingsError
from infra.library.engine.rollback import REPLACED_IMAGES

KEY = "shop:image"
STATE = {"web": {"type": "kubernetes:apps/v1:Deployment", "inputs": {"image": "b"}}}


def build_history(story: str) -> list[dict]:
    """Oldest first: "b" is a plain update, "a>b" a release whose file names a, "b<a" a rollback, and "!" a failure."""
    entries = []
    for word in story.split():
        *in_file, image = word.strip("!").replace("<", ">").split(">")
        settings = {KEY: image} | ({REPLACED_IMAGES: json.dumps({KEY: in_file[0]})} if in_file else {})
        config = {key: {"value": value} for key, value in settings.items()} | {"shop:key": {"secret": True}}
        kind = word if word in ("destroy", "refresh") else "refresh" if "<" in word else "update"
        entries.insert(0, {"kind": kind, "result": "failed" if "!" in word else "succeeded", "config": config})
    return entries


@pytest.mark.parametrize(
    ("story", "image", "running"),
    [
        ("a a>b", "a", "b"),
        ("a>b", "a", "b"),
        ("a>b a>c", "b", "c"),
        ("a>b a! refresh", "a", "b"),
        ("a>b c", "a", "c"),
        ("a>b b<a", "b", "a"),
        ("a>b", "b", None),
        ("a>b", "c", None),
        ("a>b b<a", "a", None),
        ("a a>b!", "a", None),
        ("a b", "a", None),
        ("a>b c d", "c", None),
        ("a>b destroy c", "a", None),
    ],
)
def test_only_an_image_that_a_release_replaced_has_a_newer_one(story, image, running):
    assert replaced_images.find_newer_images(build_history(story), {KEY: image}).get(KEY) == running


@pytest.fixture
def history(monkeypatch):
    monkeypatch.setattr(replaced_images, "read_history", read := AsyncMock(return_value=build_history("a>b")))
    monkeypatch.setattr(pulumi, "get_project", lambda: "shop")
    monkeypatch.setattr(pulumi, "get_stack", lambda: "prod")
    return read


def check(state, settings):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pulumi.runtime, "get_config", settings.get)
        asyncio.run(replaced_images.refuse_replaced_images(state))


@pytest.mark.usefixtures("history")
@pytest.mark.parametrize("release", [{}, {REPLACED_IMAGES: '{"eco2:modelImage": "model"}'}])
def test_refusal_names_the_running_image(release):
    with pytest.raises(SettingsError, match="pulumi config set --stack prod shop:image b"):
        check(STATE, {KEY: "a", **release})


@pytest.mark.parametrize(
    ("state", "settings"),
    [(STATE, {KEY: "b"}), (STATE, {KEY: "a", REPLACED_IMAGES: '{"shop:image": "a"}'}), ({}, {KEY: "a"}), (STATE, {})],
)
def test_history_is_read_only_if_a_plain_update_changes_an_image(history, state, settings):
    check(state, settings)
    history.assert_not_called()


def test_unreadable_history_gets_a_warning(history, monkeypatch):
    history.return_value = None
    monkeypatch.setattr(replaced_images, "warn_once", warn := Mock())
    check(STATE, {KEY: "a"})
    assert "Cannot check" in warn.call_args.args[0]
