import json
from unittest.mock import Mock

import pytest

from eco2._base.errors import CliError
from eco2._cli.release.releases import choose_rollback_images
from eco2._engine import history

REFRESHES = {"(": history.ROLLBACK_STARTED, ")": history.ROLLBACK_FINISHED, "?": history.INTERRUPTED}


def choose(story: str) -> str:
    """``story`` lists updates by image, oldest first. "!" marks a failure, and "<" a rollback of version 0.2.

    The marks in ``REFRESHES`` stand for the entries with those messages.
    """
    entries = [
        {
            "kind": word if word in ("destroy", "refresh") else "refresh" if word[0] in REFRESHES else "update",
            "result": "failed" if "!" in word else "succeeded",
            "message": history.ROLLBACK_FINISHED if "<" in word else REFRESHES.get(word[0], ""),
            "config": {"shop:image": {"value": word.strip("<!()?"), "secret": False}, "shop:key": {"secret": True}},
        }
        for word in reversed(story.split())
    ]
    updates = history.read_updates(Mock(run=lambda *_: json.dumps(entries)))
    return choose_rollback_images(updates, ["shop:image"])["shop:image"]


@pytest.mark.parametrize(
    ("story", "image"),
    [
        ("a b", "a"),
        ("a b b refresh", "a"),
        ("a b c! d!", "b"),
        ("a b b!", "b"),
        ("a b! c", "a"),
        ("a b c <b", "a"),
        ("a b c <b b", "a"),
        ("a b c! <b", "a"),
        ("a b c <b d", "b"),
        ("a b c <b!", "b"),
        ("a b a", "b"),
        ("a b ?c", "b"),
        ("a b ?c (b )b", "a"),
        ("a b c (b", "b"),
        ("a b c (b ?c", "b"),
        ("a b c (b (b )b", "a"),
        ("a b c (b )b d", "b"),
    ],
)
def test_rollback_chooses_the_last_good_image(story: str, image: str) -> None:
    assert choose(story) == image


@pytest.mark.parametrize("story", ["", "a", "a!", "a! b", "a b <a", "a b destroy c"])
def test_rollback_needs_an_earlier_good_release(story: str) -> None:
    with pytest.raises(CliError, match="no earlier successful release"):
        choose(story)
