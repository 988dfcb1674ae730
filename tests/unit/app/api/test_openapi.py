"""Tests /openapi.json, which client generators read."""

import schemathesis

from app.gateway.public import PUBLIC_PATHS
from tests.common.app.fakes import Api


def test_openapi_document_uses_only_3_1_keywords(api: Api) -> None:
    document = api.client.get("/openapi.json").json()
    assert document["openapi"].startswith("3.1."), "most client generators support only OpenAPI 3.1 or older"
    schemathesis.openapi.from_dict(document).validate()


def test_gateway_forwards_every_documented_path(api: Api) -> None:
    segments = {path.split("/")[1] for path in api.client.get("/openapi.json").json()["paths"]}
    assert segments <= set(PUBLIC_PATHS), "add the new path to PUBLIC_PATHS in app/gateway/public.py"
