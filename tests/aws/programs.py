"""Installs conda-forge's builds of OpenTofu and Terraform's AWS provider, which Pulumi's provider wraps.

``python -m tests.aws.programs`` downloads them ahead of the tests. This module and its imports use only the standard
library. ``python -m lab.builder.conda NAME=VERSION`` prints a new pin.
"""

import sys
from pathlib import Path

from eco2._base.cache import Cache
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from lab.builder import conda

_PACKAGES = (
    conda.Package(
        file="linux-64/opentofu-1.11.5-ha770c72_0.conda",
        sha256="e960bb0f76a530a78c50a36f9e4cbfc69c64dcf2162382a1d250afa7f8dca27b",
    ),
    conda.Package(
        file="linux-64/terraform-provider-aws-6.46.0-h520bb56_0.conda",
        sha256="63a69da2df254f8d5c4ce76162ad9b1f56f065877875d35cf95828fa5e6af7a7",
    ),
)


def ensure_installed() -> Path:
    """Returns the folder in the lab's cache that contains both programs. Raises ``CliError`` on failure."""
    return conda.ensure_installed(Cache(get_cache_root()), *_PACKAGES)


if __name__ == "__main__":
    try:
        ensure_installed()
    except CliError as error:
        sys.exit(f"error: {error}")
