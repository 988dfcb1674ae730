"""Recognises the URIs that RabbitMQ accepts for shovels and federation. Its parser differs from Python's."""

import re

_URI = re.compile(
    r"(?i:amqp(?P<tls>s)?)://(?:(?P<login>[^/?#@]*+)@)?+"
    r"(?P<host>\[[^/?#\]]*+\]|[^/?#:]*+)(?::(?P<port>\+?[0-9]{1,5}))?"
    r"(?P<vhost>/[^/?#]*+)?(?:\?(?P<query>[^#]*+))?(?:#.*)?",
    re.DOTALL,
)
_BAD_ESCAPE = re.compile(r"%(?![0-9a-fA-F]{2})")
_NUMBERS = ("channel_max", "frame_max", "heartbeat", "connection_timeout")
MECHANISMS = ("plain", "amqplain", "external", "crdemo")
_NOT_IN_QUERY = ("username", "virtual_host", "host", "port", "ssl_options", "auth_mechanisms", "socket_options")


def is_amqp_uri(value: object) -> bool:
    """A URI without a host stands for the broker itself, and then has neither a port nor TLS."""
    uri = _URI.fullmatch(value) if isinstance(value, str) else None
    if not uri or any(_BAD_ESCAPE.search(uri[part] or "") for part in ("login", "host", "vhost")):
        return False
    if not uri["host"]:
        return not uri["port"] and not uri["tls"]
    options = (option.partition("=") for option in (uri["query"] or "").split("&"))
    has_valid_port = not uri["port"] or 0 < int(uri["port"]) < 2**16
    return has_valid_port and all(_is_valid_option(name, text) for name, has_value, text in options if has_value)


def has_known_mechanisms(uri: str) -> bool:
    return all(name.lower() in MECHANISMS for name in re.findall(r"[?&]auth_mechanism=([^&#]*)", uri))


def _is_valid_option(name: str, text: str) -> bool:
    return bool(re.fullmatch(r"[-+]?[0-9]+", text)) if name in _NUMBERS else name not in _NOT_IN_QUERY
