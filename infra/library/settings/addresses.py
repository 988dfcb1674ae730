"""Parses the settings that list address ranges, ports or pods."""

import re
from ipaddress import ip_network

from ..engine.checks import LAST_PORT
from ..engine.errors import SettingsError
from ..kubernetes.flows import ANYWHERE, KUBE_DNS, Addresses, DnsServers, Pods

LABELLED = re.compile(r"(?P<namespace>[^/=\s]+)/(?P<key>[^=\s]+)=(?P<value>[^=\s]+)")


def cidrs(name: str, text: str) -> tuple[str, ...]:
    """Returns a setting's CIDR ranges in canonical form. Raises ``SettingsError`` for an invalid or empty list."""
    try:
        ranges = tuple(str(ip_network(part)) for part in _split_commas(text))
    except ValueError as error:
        raise SettingsError(f"{name}: {error}. Use ranges such as 10.0.0.0/8, separated by commas.") from error
    if not ranges:
        raise SettingsError(f"{name} is empty, which would block all connections. Use {ANYWHERE} for any address.")
    return ranges


def check_optional_cidrs(name: str, text: str) -> None:
    if text:
        cidrs(name, text)


def port_numbers(name: str, text: str) -> tuple[int, ...]:
    """Returns the ports in a setting. Raises ``SettingsError`` for an invalid or empty list."""
    parts = _split_commas(text)
    if not parts or not all(part.isdecimal() and 0 < int(part) <= LAST_PORT for part in parts):
        raise SettingsError(f"{name} must be ports such as 443,6443, separated by commas (got {text!r}).")
    return tuple(map(int, parts))


def labelled_pods(name: str, text: str) -> tuple[tuple[str, str, str], ...]:
    """Returns the namespace, label key and label value of each pod selector in a setting."""
    matches = [LABELLED.fullmatch(part) for part in _split_commas(text)]
    if not matches or None in matches:
        raise SettingsError(f"{name} must be pod selectors such as kube-system/k8s-app=kube-dns (got {text!r}).")
    return tuple((match["namespace"], match["key"], match["value"]) for match in matches if match)


def parse_dns_servers(dns_pods: str = "", dns_cidrs: str = "", dns_ports: str = "") -> DnsServers:
    labelled = labelled_pods("dnsPods", dns_pods) if dns_pods else ()
    pods = [Pods(namespace, text, ((label, text),)) for namespace, label, text in labelled] or KUBE_DNS.peers
    outside = [Addresses(cidrs("dnsCidrs", dns_cidrs))] if dns_cidrs else []
    return DnsServers((*pods, *outside), port_numbers("dnsPorts", dns_ports) if dns_ports else KUBE_DNS.ports)


def _split_commas(text: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in text.split(",") if part.strip())
