from dataclasses import replace

import pytest

from lab.preflight import GIBIBYTE, MachineFacts, find_host_problems, parse_distribution_id, parse_networks

GOOD = MachineFacts(
    system="Linux",
    distribution="debian",
    user=0,
    go=(1, 26),
    networks=("192.0.2.2/24", "172.17.0.0/16"),
    free_bytes=100 * GIBIBYTE,
)


def find_problems(facts: MachineFacts) -> list[str]:
    return find_host_problems(facts, go_needed=(1, 26), bytes_needed=30 * GIBIBYTE)


def test_good_machine_has_no_problems() -> None:
    assert find_problems(GOOD) == []


@pytest.mark.parametrize(
    ("facts", "line"),
    [
        (replace(GOOD, system="Darwin"), "needs Linux, this is Darwin"),
        (replace(GOOD, distribution="fedora"), "needs Debian"),
        (replace(GOOD, user=1000), "needs root"),
        (replace(GOOD, go=None), "Go is missing: install Go 1.26"),
        (replace(GOOD, go=(1, 9)), "Go 1.9 is too old: install Go 1.26"),
        (replace(GOOD, networks=("10.0.0.0/8",)), "address range taken: 10.0.0.0/8"),
        (replace(GOOD, free_bytes=GIBIBYTE), "disk too small: 1.0 GiB free, 30 GiB needed"),
    ],
    ids=["system", "distribution", "user", "no go", "old go", "range", "disk"],
)
def test_each_problem_is_one_clear_line(facts: MachineFacts, line: str) -> None:
    (only,) = find_problems(facts)
    assert line in only
    assert "\n" not in only


def test_all_problems_are_reported_together() -> None:
    assert len(find_problems(replace(GOOD, user=1, go=None, free_bytes=0))) == 3


def test_newer_go_is_accepted() -> None:
    assert find_problems(replace(GOOD, go=(2, 0))) == []


def test_host_addresses_and_routes_are_detected() -> None:
    addresses = [{"ifname": "eth0", "addr_info": [{"local": "192.0.2.2", "prefixlen": 24}]}]
    routes = [{"dst": "default", "dev": "eth0"}, {"dst": "10.0.0.0/8", "dev": "tun0"}]
    assert parse_networks(addresses, routes, None) == ["10.0.0.0/8", "192.0.2.2/24"]


def test_lab_network_is_not_a_conflict() -> None:
    addresses = [{"ifname": "eco2-br", "addr_info": [{"local": "10.89.0.1", "prefixlen": 24}]}]
    routes = [{"dst": "10.244.0.0/24", "dev": "eco2-br"}, {"dst": "10.96.0.0/16", "type": "unreachable", "dev": "lo"}]
    assert parse_networks(addresses, routes, "eco2-br") == []
    assert parse_networks(addresses, routes, None), "an unrecorded bridge counts as the lab's"


@pytest.mark.parametrize("text", ["NAME=x\nID=debian\n", 'ID="debian"\nVERSION_ID=12'])
def test_distribution_is_read_with_and_without_quotes(text: str) -> None:
    assert parse_distribution_id(text) == "debian"
