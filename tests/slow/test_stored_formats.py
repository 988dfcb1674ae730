"""Tests the list of releases whose data the other tests open."""

import pytest

from tests.common.releases import LAST_RELEASE, POSTGRES_FORMATS, Release

pytestmark = pytest.mark.older_release


def test_every_released_database_schema_has_a_commit_that_writes_it() -> None:
    def schema(release: Release) -> int:
        return len(list(release.root.glob("app/*/migrations/versions/m[0-9]*.py")))

    found = {number: schema(release) for number, release in POSTGRES_FORMATS.items()}
    assert found == {number: number for number in range(1, schema(LAST_RELEASE) + 1)}


def test_shallow_clone_error_suggests_unshallow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CI", raising=False)
    with pytest.raises(pytest.skip.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
    monkeypatch.setenv("CI", "true")
    with pytest.raises(pytest.fail.Exception, match="git fetch --unshallow"):
        _ = Release("1" * 40).root
