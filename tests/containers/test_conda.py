"""Pinned conda-forge packages are installed."""

from dataclasses import replace

import pytest

from lab.builder import conda
from lab.builder.cache import Cache
from lab.builder.images import RABBITMQ
from lab.errors import LabError
from lab.layout import cache_root


def test_a_package_with_another_checksum_is_not_installed() -> None:
    with pytest.raises(LabError, match=r"(?i)hash|checksum"):
        conda.installed(Cache(cache_root()), replace(RABBITMQ, sha256="0" * 64))
