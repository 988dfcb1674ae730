"""Provides a factory for minimal plan resources."""

from collections.abc import Mapping
from typing import Any

import pytest

from eco2._cli.render.plan import PlannedResource
from tests.common.cli.rendering import Make


@pytest.fixture
def make_resource() -> Make:
    """Returns a resource factory. By default, it builds a Kubernetes object whose URN ends with its name."""

    def make_stack(
        kind: str,
        name: str,
        *,
        namespace: str = "",
        needs: tuple[str, ...] = (),
        parent: str = "",
        api: str = "v1",
        type_: str | None = None,
        protected: bool = False,
        by_property: Mapping[str, frozenset[str]] | None = None,
        **more: Any,
    ) -> PlannedResource:
        metadata = {"name": name} | ({"namespace": namespace} if namespace else {}) | more.pop("metadata", {})
        return PlannedResource(
            urn=f"urn::{name}",
            type=type_ or f"kubernetes:{api}:{kind}",
            parent=parent,
            needs=frozenset(needs),
            needs_of_properties=by_property or {},
            protected=protected,
            inputs={"apiVersion": api, "kind": kind, "metadata": metadata, **more},
        )

    return make_stack
