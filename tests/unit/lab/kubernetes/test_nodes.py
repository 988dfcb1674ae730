from ipaddress import IPv4Address, IPv4Network

import pytest

from eco2._base.errors import CliError
from lab.kubernetes.nodes import DATA_TAINT, NODE_RANGE, NODES, POD_RANGE, SERVICE_RANGE, stack_nodes


@pytest.mark.parametrize("stack", NODES)
def test_names_and_addresses_are_unique(stack: str) -> None:
    nodes = stack_nodes(stack)
    for values in (
        [n.name for n in nodes],
        [n.address for n in nodes],
        [n.pods for n in nodes],
        [n.link for n in nodes],
    ):
        assert len(set(values)) == len(nodes)


@pytest.mark.parametrize("stack", NODES)
def test_only_first_node_runs_control_plane(stack: str) -> None:
    assert [node.control for node in stack_nodes(stack)] == [True] + [False] * (len(stack_nodes(stack)) - 1)


def test_node_addresses_are_stable() -> None:
    assert [(n.address, n.pods, n.namespace) for n in stack_nodes("dev")] == [
        ("10.89.0.10", "10.244.0.0/24", "eco2-n0"),
        ("10.89.0.11", "10.244.1.0/24", "eco2-n1"),
    ]


def test_every_address_lies_in_its_range() -> None:
    for node in stack_nodes("prod"):
        assert IPv4Address(node.address) in NODE_RANGE
        assert IPv4Network(node.pods).subnet_of(POD_RANGE)
    assert not POD_RANGE.overlaps(SERVICE_RANGE)


def test_data_nodes_are_tainted() -> None:
    for node in stack_nodes("prod"):
        assert (node.labels.get("domain") == "data") == (DATA_TAINT in node.taints)


def test_prod_has_a_data_node_in_each_of_three_zones() -> None:
    zones = [node.labels["topology.kubernetes.io/zone"] for node in stack_nodes("prod") if node.taints]
    assert sorted(zones) == ["zone-a", "zone-b", "zone-c"]


def test_workers_are_in_distinct_zones() -> None:
    zones = {
        node.name: node.labels["topology.kubernetes.io/zone"] for node in stack_nodes("prod", high_availability=True)
    }
    assert len({zone for name, zone in zones.items() if name.startswith("worker-")}) == 3


def test_unknown_stack_error_lists_known_ones() -> None:
    with pytest.raises(CliError, match="no stack 'staging', only dev and prod"):
        stack_nodes("staging")


@pytest.mark.parametrize("stack", NODES)
def test_high_availability_only_adds_nodes_until_there_are_three_workers(stack: str) -> None:
    plain = stack_nodes(stack)
    high = stack_nodes(stack, high_availability=True)
    assert high[: len(plain)] == plain
    assert [node.name for node in high if not node.control and not node.taints] == ["worker-0", "worker-1", "worker-2"]
    assert len({node.index for node in high}) == len(high)
