"""Checks the machine before the lab changes anything, and prints one line per problem.

``python -m lab.preflight`` runs without the project's environment, so this module and its imports use only the standard
library.
"""

import json
import os
import platform
import re
import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._base.processes import run
from eco2._routing.versions import Version, format_version, parse_version
from lab.builder.tools import list_all_tools, read_go_directive
from lab.kubernetes.network import RANGES, find_overlapping_networks
from lab.kubernetes.nodes import BRIDGE
from lab.records import LabRecord

GIBIBYTE = 1024**3
COLD_DISK = 30 * GIBIBYTE
"""In GiB: 4 for the compiler cache, 5 for module sources, 1 for tools, 6 for images, and the rest for a running lab."""
WARM_DISK = 6 * GIBIBYTE
"""The space for a running lab and its volumes, once tools and images are built."""


@dataclass(frozen=True, kw_only=True)
class MachineFacts:
    """The properties of this machine."""

    system: str
    """As in ``uname -s``."""
    distribution: str
    """``ID`` of os-release."""
    user: int
    go: Version | None
    """The Go version, or None if Go is missing."""
    networks: Sequence[str]
    """The address ranges that other interfaces and routes use."""
    free_bytes: int
    """The free space for the cache or the checkout, whichever is less."""


def find_host_problems(facts: MachineFacts, *, go_needed: Version, bytes_needed: int) -> list[str]:
    """Return one line for each reason why the lab cannot run here."""
    found = []
    if facts.system != "Linux":
        return [f"the lab needs Linux, this is {facts.system}"]
    if facts.distribution != "debian":
        found.append(f"the lab needs Debian 12 or newer, this is {facts.distribution or 'unknown'}")
    if facts.user != 0:
        found.append("the lab needs root: it makes network namespaces, mounts and control groups")
    found += find_go_problems(facts.go, go_needed)
    if taken := find_overlapping_networks(facts.networks):
        lab_ranges = ", ".join(map(str, RANGES))
        found.append(f"address range taken: {', '.join(taken)} is in use on this machine, the lab needs {lab_ranges}")
    if facts.free_bytes < bytes_needed:
        free = facts.free_bytes / GIBIBYTE
        needed = bytes_needed / GIBIBYTE
        found.append(f"disk too small: {free:.1f} GiB free, {needed:.0f} GiB needed")
    return found


def find_go_problems(go: Version | None, needed: Version) -> list[str]:
    """Return the reasons why this Go version cannot build the tools."""
    wanted = format_version(needed)
    if go is None:
        return [f"Go is missing: install Go {wanted} or newer and put it on PATH"]
    if go < needed:
        return [f"Go {format_version(go)} is too old: install Go {wanted} or newer"]
    return []


def gather_facts(cache: Path, checkout: Path) -> MachineFacts:
    """Inspect this machine without changing it."""
    linux = platform.system() == "Linux"
    return MachineFacts(
        system=platform.system(),
        distribution=parse_distribution_id(Path("/etc/os-release").read_text()) if linux else "",
        user=os.geteuid(),
        go=read_go_version(),
        networks=find_foreign_networks(BRIDGE if LabRecord.load() else None) if linux and shutil.which("ip") else (),
        free_bytes=min(free_bytes(cache), free_bytes(checkout)),
    )


def required_go_version(checkout: Checkout) -> Version:
    """Return the Go version that the tools require."""
    return read_go_directive((checkout.tools / "go.mod").read_text())


def check_machine(checkout: Checkout) -> None:
    """Raises ``CliError`` with all problems of this machine."""
    cache = get_cache_root()
    filled = len(list((cache / "tools").glob("*"))) >= len(list_all_tools(checkout.tools))
    found = find_host_problems(
        gather_facts(cache, checkout.folder),
        go_needed=required_go_version(checkout),
        bytes_needed=WARM_DISK if filled else COLD_DISK,
    )
    if found:
        raise CliError("\n".join(found))


def parse_distribution_id(os_release: str) -> str:
    """Return the ``ID`` in an os-release file."""
    match = re.search(r'^ID="?([\w.-]+)', os_release, re.MULTILINE)
    return match.group(1) if match else ""


def read_go_version() -> Version | None:
    """Return the major and minor version of the Go on PATH."""
    if not shutil.which("go"):
        return None
    return parse_version(run(["go", "env", "GOVERSION"]).removeprefix("go")) or None


def find_foreign_networks(own_bridge: str | None) -> list[str]:
    """Return the IPv4 ranges of interfaces and routes, except the lab's own and the default route."""
    addresses = json.loads(run(["ip", "-json", "-4", "address"]))
    routes = json.loads(run(["ip", "-json", "-4", "route", "show", "table", "all"]))
    return parse_networks(addresses, routes, own_bridge)


def parse_networks(
    addresses: Sequence[dict[str, object]], routes: Sequence[dict[str, object]], own_bridge: str | None
) -> list[str]:
    """Return the ranges in the JSON output of ``ip address`` and ``ip route``.

    ``own_bridge`` is the bridge of an existing lab, whose ranges are left out.
    """
    networks: set[str] = set()
    for link in addresses:
        if link.get("ifname") != own_bridge:
            entries = link.get("addr_info", [])
            assert isinstance(entries, list)
            networks.update(f"{entry['local']}/{entry['prefixlen']}" for entry in entries)
    for route in routes:
        is_own = own_bridge and (route.get("dev") == own_bridge or route.get("type") == "unreachable")
        if not is_own and route["dst"] != "default":
            networks.add(str(route["dst"]))
    return sorted(networks)


def free_bytes(path: Path) -> int:
    """Return the free space on the file system that contains, or will contain, ``path``."""
    existing = next(parent for parent in (path, *path.parents) if parent.exists())
    return shutil.disk_usage(existing).free


if __name__ == "__main__":
    try:
        check_machine(Checkout.locate_current())
    except CliError as error:
        sys.exit(f"error: {error}")
