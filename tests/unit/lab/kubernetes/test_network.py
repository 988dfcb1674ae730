import pytest

from lab.kubernetes.network import (
    build_firewall_rules,
    build_host_commands,
    build_node_commands,
    find_overlapping_networks,
    list_host_interfaces,
    unreachable_routes,
)
from lab.kubernetes.nodes import stack_nodes

DEV = stack_nodes("dev")


def test_node_has_no_default_route() -> None:
    commands = build_node_commands(DEV[0], DEV)
    assert "route add unreachable default" in commands, "the default route is not blocked"
    assert not any("default via" in command for command in commands)


def test_node_reaches_the_pods_of_every_other_node() -> None:
    routes = [command for command in build_node_commands(DEV[0], DEV) if "10.244." in command]
    assert routes == ["route add 10.244.1.0/24 via 10.89.0.11"]


def test_unknown_service_ips_route_to_loopback() -> None:
    assert "route add 10.96.0.0/16 dev lo src 10.89.0.10" in build_node_commands(DEV[0], DEV)


def test_host_reaches_pods_and_services() -> None:
    commands = build_host_commands(DEV)
    assert "route add 10.244.1.0/24 via 10.89.0.11 dev eco2-br" in commands
    assert "route add 10.96.0.0/16 via 10.89.0.10 dev eco2-br" in commands


def test_unreachable_routes_have_lowest_priority() -> None:
    assert unreachable_routes("add") == [
        "route add unreachable 10.89.0.0/24 metric 4000",
        "route add unreachable 10.244.0.0/16 metric 4000",
        "route add unreachable 10.96.0.0/16 metric 4000",
    ]


def test_firewall_drops_traffic_leaving_bridge() -> None:
    assert 'iifname "eco2-br" oifname != "eco2-br" drop' in build_firewall_rules()


def test_loading_the_firewall_again_replaces_it() -> None:
    assert build_firewall_rules().index("delete table inet eco2-lab") < build_firewall_rules().index("chain forward")


def test_created_links_are_recorded() -> None:
    created = [command.split()[2] for command in build_host_commands(DEV) if command.startswith("link add")]
    assert list_host_interfaces(DEV) == created, "the recorded and created links differ"


@pytest.mark.parametrize("network", ["10.89.0.5", "10.96.0.0/12", "10.244.3.1/32", "10.0.0.0/8"])
def test_overlapping_networks_are_detected(network: str) -> None:
    assert find_overlapping_networks([network, "192.0.2.0/24"]) == [network]
