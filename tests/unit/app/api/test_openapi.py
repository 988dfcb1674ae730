"""Tests /openapi.json, which client generators read."""

import schemathesis

from tests.unit.app.conftest import Api


def test_the_document_has_no_word_that_its_version_does_not_know(api: Api) -> None:
    document = api.client.get("/openapi.json").json()
    assert document["openapi"].startswith("3.1."), "most programs that make clients read no later version"
    schemathesis.openapi.from_dict(document).validate()
