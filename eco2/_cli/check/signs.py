"""Tells RabbitMQ's files from the other JSON and YAML of a repository, which also has queues, users and policies."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from eco2._routing.definitions_file import FIELDS

SECTIONS = (*FIELDS, "vhosts", "users", "permissions", "topic_permissions", "parameters", "global_parameters")
WORTH_PARSING = re.compile(
    r"rabbit|Rabbit|vhost|queues|exchanges|destination_type|routing_key|apply-to|password_hash|hashing_algorithm"
    r"|definitions?\.json|\"(?:pattern|tags)\"|e(?:y[AJ]|w[ko0])[A-Za-z0-9+/]{20}"
)
"""The last alternative is the start of a JSON object in base64."""
_MANIFEST = re.compile(r"""apiVersion["']?\s{0,9}:\s{0,9}["']?rabbitmq\.com/""")
_SECTION = re.compile(rf'\b(?:{"|".join(FIELDS)}|vhosts)\\?"\s{{0,9}}:\s{{0,99}}\[')
_OWN_FIELD = re.compile(r'"(?:vhosts|rabbit(?:mq)?_version|auto_delete|destination_type|apply-to)\\?"\s{0,9}:')
_YAML_FIELD = re.compile(r" (?:auto_delete|destination_type|apply-to):")
_DEFINITIONS_NAME = r"(?:(?<![\w.-])|load[-_]|mq[-_.]|rabbit[-_.])definitions?\.json"
DEFINITIONS_FILE = re.compile(rf"(?i){_DEFINITIONS_NAME}$")
_DEFINITIONS_KEY = re.compile(rf"""(?m){_DEFINITIONS_NAME}["']?:(?: |$)""")
_OWN_FIELDS = {
    "exchanges": ({"name", "vhost", "auto_delete"}, {"name", "vhost", "arguments"}),
    "queues": ({"name", "vhost", "auto_delete"}, {"name", "vhost", "arguments"}),
    "bindings": ({"source", "destination_type"}, {"source", "destination", "routing_key"}),
    "policies": ({"pattern", "definition"},),
    "permissions": ({"vhost", "configure"},),
    "topic_permissions": ({"vhost", "exchange"},),
    "parameters": ({"vhost", "component"},),
    "users": ({"password_hash", "tags"}, {"hashing_algorithm"}),
}
_LIKELY_FIELDS = {
    "exchanges": ({"name", "vhost"}, {"name", "type", "durable"}),
    "queues": ({"name", "vhost"}, {"name", "durable"}, {"name", "arguments"}),
    "bindings": ({"source", "destination"},),
    "vhosts": ({"name"},),
    "users": ({"name", "password", "tags"},),
}
"""These count only in a file that has a list of vhosts, or nothing but RabbitMQ's sections."""


def mentions_topology(text: str, file_name: str = "") -> bool:
    """Also recognises a template, or a file with a syntax error."""
    if re.search("(?i)definition|rabbit", file_name) and _SECTION.search(text):
        return True
    has_values = "definitions:" in text and _YAML_FIELD.search(text)
    has_json = _SECTION.search(text) and _OWN_FIELD.search(text)
    return bool(has_values or has_json or _MANIFEST.search(text) or _DEFINITIONS_KEY.search(text))


def has_definitions_fields(fields: Mapping[str, Any]) -> bool:
    sections = {key for key in SECTIONS if isinstance(fields.get(key), list)}
    if sections and fields.keys() & {"rabbit_version", "rabbitmq_version"}:
        return True
    is_likely = fields.keys() == sections or {"vhosts"} < sections
    return _has_entry(fields, _OWN_FIELDS) or (is_likely and _has_entry(fields, _LIKELY_FIELDS))


def _has_entry(fields: Mapping[str, Any], shapes: Mapping[str, tuple[set[str], ...]]) -> bool:
    return any(
        shape <= entry.keys()
        for section, choices in shapes.items()
        for entry in list_mappings(fields.get(section))
        for shape in choices
    )


def list_mappings(value: object) -> Iterator[dict[str, Any]]:
    """Yields the mappings in a list, and ignores everything else."""
    return (item for item in (value if isinstance(value, list) else ()) if isinstance(item, dict))
