"""Installs the Debian packages that the lab uses, if they are missing.

The Makefile runs ``python -m lab.packages NAME...``. This module and its imports use only the standard library.
"""

import sys
from collections.abc import Iterable, Sequence

from eco2._base.errors import CliError
from eco2._base.processes import run

IMAGE_BUILD_PACKAGES = ("buildah", "debian-archive-keyring", "mmdebstrap")
"""The packages that build images."""

REQUIRED = (
    *IMAGE_BUILD_PACKAGES,
    "conntrack",
    "containernetworking-plugins",
    "iproute2",
    "iptables",
    "nftables",
    "openssl",
    "runc",
)
"""The packages for images and for Kubernetes."""

APT = ("flock", "/run/lock/eco2-apt", "apt-get", "--option=DPkg::Lock::Timeout=300")
"""``flock`` is needed because the Makefile may call apt at the same time. The timeout, in seconds, lets apt wait for
other programs that hold dpkg's lock, such as automatic updates."""


def find_missing_packages(listing: str, required: Iterable[str] = REQUIRED) -> list[str]:
    """Return the required packages that are missing from ``dpkg-query``'s "package status" lines."""
    installed = {line.split()[0] for line in listing.splitlines() if line.endswith(" installed")}
    return [name for name in required if name not in installed]


def install_missing(required: Sequence[str] = REQUIRED) -> None:
    wanted = find_missing_packages(
        run(["dpkg-query", "--show", "--showformat=${Package} ${db:Status-Status}\\n"]), required
    )
    if not wanted:
        return
    # Use stderr, because stdout may be redirected to a file.
    sys.stderr.write(f"installing Debian packages: {', '.join(wanted)}\n")
    quiet = {"DEBIAN_FRONTEND": "noninteractive"}
    run([*APT, "update", "--quiet"], environment=quiet, interruptible=False)
    command = [*APT, "install", "--quiet", "--yes", "--no-install-recommends", *wanted]
    run(command, environment=quiet, interruptible=False)


if __name__ == "__main__":
    try:
        install_missing(sys.argv[1:])
    except CliError as error:
        sys.exit(f"error: {error}")
