"""IAM policy documents, wherever a resource of AWS holds one: as text, or as the data that becomes it."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from .resources import Part, Resource, mapping, sequence


def statements(resource: Resource) -> Iterator[Part]:
    """Of all documents of the resource, with the names of their elements in small letters, as AWS accepts any.

    A part of a text has a path as well, as if it were data. Other policies, like ECR's on the age of images, have none.
    """
    documents = [resource.part("policy"), resource.part("assumeRolePolicy")]
    for document in (*documents, *(inline.part("policy") for inline in resource.each("inlinePolicies"))):
        content = _lowered(_decoded(document.value)).get("statement")
        if isinstance(content, list):
            for index, one in enumerate(content):
                yield Part(resource, document.at(f"Statement[{index}]"), _lowered(one))
        else:
            yield Part(resource, document.at("Statement"), _lowered(content))


def wildcards(value: Any) -> list[str]:
    """Texts with a wildcard in a single one, a list, or principals by their type."""
    if isinstance(value, str):
        return [value] if "*" in value or "?" in value else []
    parts = value.values() if isinstance(value, Mapping) else sequence(value)
    return [text for part in parts for text in wildcards(part)]


def _decoded(document: Any) -> Any:
    try:
        return json.loads(document) if isinstance(document, str) else document
    except json.JSONDecodeError:
        return None  # AWS takes no such document, so it allows nothing.


def _lowered(value: Any) -> dict[str, Any]:
    return {str(key).lower(): part for key, part in mapping(value).items()}
