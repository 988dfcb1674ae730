"""Formats Envoy's own responses as problem documents (RFC 9457), like those of the API (app/api/problems.py)."""

from http import HTTPStatus

from .fields import Json, status_code_filter

MEDIA_TYPE = "application/problem+json"
_RETRY_SECONDS = 2
PHOTO_TOO_LARGE = "The photo is too large. The limit is 10 MB."
JWT_FAILURE = "failure"
"""The metadata key under which the JWT filter records why it rejected a token."""
SCAN_SUBMISSION_MATCHER: Json = {"name": ":method", "string_match": {"exact": "POST"}}
"""A header matcher for scan submissions, which are the API's only POST requests."""

_NO_HEAD: Json = {"header_filter": {"header": {"name": ":method", "present_match": False}}}
_HEAD_TOO_LARGE = (
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
    "head-too-large",
    "The URL and the headers are too large.",
)
_UNAVAILABLE = (HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", "The service is unavailable. Try again in a moment.")
_PROBLEMS = (
    (HTTPStatus.BAD_REQUEST, "no-http-request", "The request is not valid HTTP. Is its URL percent-encoded?"),
    (HTTPStatus.UNAUTHORIZED, "unauthorized", "The Authorization header has no valid token: %LOCAL_REPLY_BODY%."),
    (HTTPStatus.FORBIDDEN, "forbidden", "The token is meant for another service."),
    (HTTPStatus.NOT_FOUND, "not-found", "The API has no such route. GET /docs lists its routes."),
    (HTTPStatus.REQUEST_TIMEOUT, "head-too-slow", "The headers of the request took too long to arrive.", _NO_HEAD),
    (HTTPStatus.REQUEST_TIMEOUT, "too-slow", "The request took too long to arrive."),
    (HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "too-large", PHOTO_TOO_LARGE),
    _HEAD_TOO_LARGE,
    _UNAVAILABLE,
    (HTTPStatus.GATEWAY_TIMEOUT, "no-answer", "The service took too long to answer. Try again in a moment."),
)


def build_problem_document(status: HTTPStatus, name: str, detail: str) -> Json:
    return {"type": f"urn:eco2:problem:{name}", "title": status.phrase, "status": status.value, "detail": detail}


def _build_status_mapper(status: HTTPStatus, name: str, detail: str, case: Json | None = None) -> Json:
    """Returns a mapper for one status. ``case`` is a filter that selects one cause of that status."""
    is_ours = status >= HTTPStatus.INTERNAL_SERVER_ERROR
    document = build_problem_document(status, name, detail) | ({"cause": "%RESPONSE_FLAGS_LONG%"} if is_ours else {})
    mapper: Json = {
        "filter": {"and_filter": {"filters": [status_code_filter(status), case]}}
        if case
        else status_code_filter(status),
        "body_format_override": {"json_format": document, "content_type": MEDIA_TYPE},
    }
    return _with_headers(mapper, {"retry-after": str(_RETRY_SECONDS)}) if is_ours else mapper


def _with_headers(mapper: Json, headers: dict[str, str]) -> Json:
    added = [
        {"header": {"key": key, "value": value}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"}
        for key, value in headers.items()
    ]
    return mapper | {"headers_to_add": [*mapper.get("headers_to_add", ()), *added]}


def _jwks_unavailable_mapper() -> Json:
    """Responds with 503 if the keys cannot be fetched. Envoy's 401 would make users sign in again for nothing."""
    status = HTTPStatus.SERVICE_UNAVAILABLE
    detail = "The token cannot be checked, because the keys of its issuer cannot be fetched. Try again in a moment."
    failure = {
        "filter": "envoy.filters.http.jwt_authn",
        "path": [{"key": JWT_FAILURE}, {"key": "message"}],
        "value": {"string_match": {"exact": "Jwks remote fetch is failed"}},
    }
    failure_filter = {"metadata_filter": {"matcher": failure, "match_if_key_not_found": False}}
    refused = {"and_filter": {"filters": [status_code_filter(HTTPStatus.UNAUTHORIZED), failure_filter]}}
    mapper = _build_status_mapper(status, "keys-unavailable", detail)
    mapper |= {"filter": refused, "status_code": status.value}
    del mapper["body_format_override"]["json_format"]["cause"]  # Envoy has no flag for it.
    # Replace Envoy's header, which calls the token invalid.
    return _with_headers(mapper, {"www-authenticate": "Bearer"})


def _submission_timeout_mapper() -> Json:
    """Turns the 504 for a scan submission into a 503, so that clients handle it like any other outage."""
    late = {
        "and_filter": {
            "filters": [
                status_code_filter(HTTPStatus.GATEWAY_TIMEOUT),
                {"header_filter": {"header": SCAN_SUBMISSION_MATCHER}},
            ]
        }
    }
    return _build_status_mapper(*_UNAVAILABLE) | {"filter": late, "status_code": HTTPStatus.SERVICE_UNAVAILABLE.value}


def _unknown_host_mapper(setting: str) -> Json:
    detail = (
        "The API has no token issuer, so it does not serve the host %REQUEST_HEADER(:AUTHORITY)%. Use localhost, or "
        f"add the host to {setting}."
    )
    return _build_status_mapper(HTTPStatus.MISDIRECTED_REQUEST, "unknown-host", detail)


_OF_AUTHZ: Json = {
    "filter": {
        "and_filter": {
            "filters": [status_code_filter(HTTPStatus.UNAUTHORIZED), {"response_flag_filter": {"flags": ["UAEX"]}}]
        }
    },
    "body_format_override": {
        "text_format_source": {"inline_string": "%LOCAL_REPLY_BODY%"},
        "content_type": MEDIA_TYPE,
    },
}
"""Passes on the body from authz, which is already a problem document."""

_BEFORE_FILTERS = (_build_status_mapper(*_HEAD_TOO_LARGE), _build_status_mapper(*_UNAVAILABLE))
"""Envoy may send these before the CORS filter runs, when the headers are too large or its memory is exhausted."""
_ANY_ORIGIN_HEADERS = {"access-control-allow-origin": "*", "access-control-expose-headers": "Retry-After"}


def build_local_replies(*, checks_tokens: bool, cross_origin: bool, hosts_setting: str) -> Json:
    """Returns the local reply configuration.

    Without tokens, it must not mention the JWT filter. The policy require-tokens detects token checks by that name.
    """
    return {
        "mappers": [
            *(_with_headers(mapper, _ANY_ORIGIN_HEADERS) for mapper in _BEFORE_FILTERS if cross_origin),
            *([_OF_AUTHZ, _jwks_unavailable_mapper()] if checks_tokens else [_unknown_host_mapper(hosts_setting)]),
            _submission_timeout_mapper(),
            *(_build_status_mapper(*problem) for problem in _PROBLEMS),
        ]
    }
