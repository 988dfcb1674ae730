"""Tests the cgroups, Debian packages and add-ons that the lab sets up on the machine and in the cluster."""

from pathlib import Path

import yaml

from eco2._base.paths import Checkout
from lab import packages
from lab.kubernetes import addons
from lab.kubernetes.cgroups import kubelet_root, list_cgroup_hierarchies, list_controller_hierarchies
from lab.kubernetes.cluster import find_missing_directories
from lab.kubernetes.node_agents import PRIVATE_DIRECTORIES, build_cni_config, containerd_configuration
from lab.kubernetes.nodes import stack_nodes

MIXED = "cgroup /sys/fs/cgroup/cpu cgroup rw 0 0\ncgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n"
UNIFIED = "proc /proc proc rw 0 0\ncgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n"


def test_cgroup_v1_is_preferred_when_both_are_mounted() -> None:
    assert list_controller_hierarchies(MIXED) == [Path("/sys/fs/cgroup/cpu")], (
        "a hierarchy without controllers is listed"
    )


def test_cgroup_v2_is_used_when_alone() -> None:
    assert list_controller_hierarchies(UNIFIED) == [Path("/sys/fs/cgroup")]


def test_cgroup_cleanup_covers_every_hierarchy() -> None:
    assert len(list_cgroup_hierarchies(MIXED)) == 2, "the hierarchy without controllers is missing"


def test_kubelet_cgroup_includes_node_name() -> None:
    assert kubelet_root("data-0") == "/eco2-lab/data-0"


def test_only_missing_packages_are_installed() -> None:
    listing = "\n".join(f"{name} installed" for name in packages.REQUIRED if name != "runc")
    assert packages.find_missing_packages(f"{listing}\nrunc config-files") == ["runc"]


def test_missing_directories_are_found_with_their_parents_first(tmp_path: Path) -> None:
    wanted = [str(tmp_path / "a" / "b"), str(tmp_path / "a" / "c"), str(tmp_path)]
    assert find_missing_directories(wanted) == [str(tmp_path / name) for name in ("a", "a/b", "a/c")]


def test_addons_are_complete_manifests() -> None:
    text = addons.render_addon_manifests(
        Checkout.locate_current().lab / "addons", lambda name: f"localhost/eco2/{name}:1"
    )
    assert "${" not in text
    kinds = [document["kind"] for document in yaml.safe_load_all(text)]
    assert kinds.count("Deployment") == 3
    assert "StorageClass" in kinds


def test_kafka_addon_is_optional() -> None:
    folder = Checkout.locate_current().lab / "addons"
    reference = "localhost/eco2/{}:1".format
    assert "eco2/kafka" not in addons.render_addon_manifests(folder, reference)
    assert "localhost/eco2/kafka:1" in addons.render_addon_manifests(folder, reference, with_kafka=True)


def test_coredns_has_no_forwarder() -> None:
    corefile = (Checkout.locate_current().lab / "addons" / "coredns.yaml").read_text()
    assert "forward " not in corefile, "CoreDNS forwards queries"


def test_pod_network_uses_node_subnet_without_masquerade() -> None:
    bridge, _ = build_cni_config(stack_nodes("dev")[1])["plugins"]  # type: ignore[misc, attr-defined]
    assert bridge["ipam"]["ranges"] == [[{"subnet": "10.244.1.0/24"}]]
    assert bridge["ipMasq"] is False


def test_containerd_writes_only_into_private_directories() -> None:
    text = containerd_configuration(Path("/files"), "localhost/eco2/pause:1")
    written = [line.split('"')[1] for line in text.splitlines() if line.strip().startswith("path =")]
    assert all(any(path.startswith(private) for private in PRIVATE_DIRECTORIES) for path in written)
