import json

import pytest

from app.character.catalogue.snapshot import Catalogue, NotLoaded, Snapshot
from app.character.catalogue.sync import RELOAD, apply_message, build_change_message
from app.db.migrations.versions.m0001_tables import CHARACTERS
from app.rules import RECYCLABLE_MIDDLE_CATEGORIES
from tests.common.app.character import row


def encode(document: object) -> bytes:
    return json.dumps(document).encode()


def test_each_middle_category_earns_a_character_of_its_own(catalogue: Catalogue) -> None:
    earned = [catalogue.snapshot.match(category) for category in RECYCLABLE_MIDDLE_CATEGORIES]
    assert None not in earned, "a category has no character"
    assert len({character.code for character in earned if character}) == len(RECYCLABLE_MIDDLE_CATEGORIES) == 12


def test_sign_up_character_is_not_earned_by_scans() -> None:
    assert len(CHARACTERS) == 13
    assert [code for code, _, label, _, _ in CHARACTERS if label is None] == ["char-eco"]


def test_category_is_matched_by_its_exact_name(catalogue: Catalogue) -> None:
    assert catalogue.snapshot.match("종이").code == "char-paper"  # type: ignore[union-attr]
    assert catalogue.snapshot.match("종이류") is None


def test_unloaded_catalogue_raises() -> None:
    with pytest.raises(NotLoaded):
        Catalogue().snapshot  # noqa: B018


def test_older_message_does_not_undo_a_newer_state(catalogue: Catalogue) -> None:
    catalogue.apply(row(version=20, dialog="new"))
    assert not catalogue.apply(row(version=19, dialog="old"))
    assert catalogue.snapshot.rows["char-paper"].dialog == "new"


def test_late_message_does_not_restore_deleted_character(catalogue: Catalogue) -> None:
    catalogue.apply(row(version=21, deleted=True))
    catalogue.apply(row(version=20))
    assert catalogue.snapshot.match("종이") is None


def test_catalogue_version_includes_deleted_rows(catalogue: Catalogue) -> None:
    before = catalogue.snapshot.version
    catalogue.apply(row(version=before + 1, deleted=True))
    assert catalogue.snapshot.version == before + 1, "the deletion did not increase the version"


def test_moved_label_matches_newest_row_in_any_order(catalogue: Catalogue) -> None:
    catalogue.apply(row("char-new", version=31))
    assert catalogue.snapshot.match("종이").code == "char-new"  # type: ignore[union-attr]
    catalogue.apply(row(version=30, match_label=None))
    assert catalogue.snapshot.match("종이").code == "char-new"  # type: ignore[union-attr]


def test_label_moved_to_an_earlier_row_matches_that_row(catalogue: Catalogue) -> None:
    moved = row("char-eco", version=31)
    catalogue.apply(moved)
    assert catalogue.snapshot.match("종이") == moved


def test_repeated_change_is_ignored(catalogue: Catalogue) -> None:
    assert catalogue.apply(row(version=20))
    assert not catalogue.apply(row(version=20))


def test_change_keeps_other_rows_but_reload_replaces_them(catalogue: Catalogue) -> None:
    catalogue.apply(row(version=20))
    assert len(catalogue.snapshot.active) == len(CHARACTERS)
    catalogue.replace([row(version=1)])
    assert catalogue.snapshot.active == (row(version=1),)


def test_snapshot_is_immutable(catalogue: Catalogue) -> None:
    held = catalogue.snapshot
    catalogue.apply(row(version=40, dialog="later"))
    assert held.rows["char-paper"].dialog != "later", "a later change modified the snapshot"


def test_empty_catalogue_has_version_zero() -> None:
    assert Snapshot({}).version == 0


def test_change_applies_without_reload(catalogue: Catalogue) -> None:
    changed = row(version=60, dialog="바뀜", deleted=True)
    assert apply_message(catalogue, encode(build_change_message(changed)))
    assert catalogue.snapshot.rows["char-paper"].model_dump(exclude={"type"}) == changed.model_dump()


@pytest.mark.parametrize(
    "body",
    [
        b"\xff\x00",
        b"[" * 100_000,
        encode([]),
        encode({"type": "news"}),
        encode({"type": "change"}),
        encode({"type": "change", "code": "char-paper", "version": "soon"}),
    ],
    ids=["no text", "too deep", "a list", "unknown", "no row", "no version"],
)
def test_unreadable_message_triggers_reload(catalogue: Catalogue, body: bytes) -> None:
    assert not apply_message(catalogue, body), "the unreadable message did not trigger a reload"


def test_reload_message_triggers_reload(catalogue: Catalogue) -> None:
    assert not apply_message(catalogue, encode(RELOAD))


def test_unknown_message_field_is_ignored(catalogue: Catalogue) -> None:
    assert apply_message(catalogue, encode({**build_change_message(row(version=70)), "colour": "green"}))
