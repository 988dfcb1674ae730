"""Pinned conda-forge packages are installed."""

from dataclasses import replace

import pytest

from eco2._base.cache import Cache
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from lab.builder import conda
from lab.builder.images import RABBITMQ

pytestmark = pytest.mark.long


def test_conda_package_with_wrong_checksum_is_rejected() -> None:
    with pytest.raises(CliError, match=r"(?i)hash|checksum"):
        conda.ensure_installed(Cache(get_cache_root()), replace(RABBITMQ, sha256="0" * 64))
