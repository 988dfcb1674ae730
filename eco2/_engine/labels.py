"""Evaluates Kubernetes' label selectors."""

from collections.abc import Mapping
from dataclasses import dataclass

from eco2._engine.events import Json


@dataclass(frozen=True)
class Labels:
    known: Mapping[str, str]
    is_complete: bool = True
    """False for an object that does not exist yet. A selector that names another key may or may not match it."""

    def match(self, selector: Json) -> bool:
        """Returns whether the selector certainly matches. An empty one matches everything."""
        for term in selector.get("matchExpressions") or ():
            key = term["key"]
            is_met = self.known.get(key) in term["values"] if term.get("values") else key in self.known
            if is_met != (term["operator"] in ("In", "Exists")) or not (self.is_complete or key in self.known):
                return False
        return bool((selector.get("matchLabels") or {}).items() <= self.known.items())
