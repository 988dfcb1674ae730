"""Provides the catalogue that the first migration creates, and reward requests."""

import pytest

from app.character.catalogue.snapshot import Catalogue, Row
from app.db.migrations.versions.m0001_tables import CHARACTERS


@pytest.fixture
def catalogue() -> Catalogue:
    loaded = Catalogue()
    loaded.replace(
        Row(code=code, name=name, match_label=label, type_label=kind, dialog=dialog, version=version)
        for version, (code, name, label, kind, dialog) in enumerate(CHARACTERS, start=1)
    )
    return loaded
