"""Tests /openapi.json, which client generators read."""

import schemathesis

from tests.unit.app.conftest import Api


def test_openapi_document_uses_only_3_1_keywords(api: Api) -> None:
    document = api.client.get("/openapi.json").json()
    assert document["openapi"].startswith("3.1."), "most client generators support only OpenAPI 3.1 or older"
    schemathesis.openapi.from_dict(document).validate()
