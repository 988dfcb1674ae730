"""Reads objects from a Kubernetes API server. Its methods block, and any thread may call them."""

import re
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

if TYPE_CHECKING:
    from ._login import Session

Object = dict[str, Any]

ALL_NAMESPACES = "*"
_PAUSES = (0, 0.5, 2)
"""The seconds before each attempt of a request."""


class ClusterReadError(Exception):
    """The cluster is unreachable, or has rejected the login or the request."""


@dataclass(frozen=True)
class _Type:
    api_path: str
    plural: str
    kind: str
    is_namespaced: bool


class ApiServer:
    """All methods raise ``ClusterReadError``. They name a resource as kubectl does: ``KIND[.VERSION][.GROUP]``."""

    def __init__(self, kubeconfig: str, context: str, cluster: str) -> None:
        self._settings = (kubeconfig, context, cluster)
        self._lock = threading.Lock()
        self._session: Session | None = None
        self._types: dict[str, _Type] = {}

    def find_address(self) -> str:
        return str(self._log_in().http.base_url)

    def get(self, resource: str, name: str, namespace: str) -> Object | None:
        found = self._find_type(resource)
        return self._read(f"{self._build_path(found, namespace)}/{quote(name, safe='')}") if found else None

    def list_objects(self, resource: str, namespace: str, fields: str) -> list[Object]:
        if not (found := self._find_type(resource)):
            return []
        listing = self._read(self._build_path(found, namespace), {"fieldSelector": fields}) or {}
        return [{"kind": found.kind, **item} for item in listing.get("items") or ()]

    def _build_path(self, found: _Type, namespace: str) -> str:
        if not found.is_namespaced or namespace == ALL_NAMESPACES:
            return f"{found.api_path}/{found.plural}"
        return f"{found.api_path}/namespaces/{quote(namespace or self._log_in().namespace, safe='')}/{found.plural}"

    def _find_type(self, resource: str) -> _Type | None:
        """Does not remember a missing type, because the update may still install it."""
        if resource in self._types:
            return self._types[resource]
        name, _, qualifier = resource.lower().partition(".")
        for path in self._list_api_paths(qualifier):
            for entry in (self._read(path) or {}).get("resources") or ():
                if "/" not in entry["name"] and name in (entry["name"], entry["kind"].lower()):
                    self._types[resource] = _Type(path, entry["name"], entry["kind"], entry["namespaced"])
                    return self._types[resource]
        return None

    def _list_api_paths(self, qualifier: str) -> Iterator[str]:
        version, _, group = qualifier.partition(".")
        if re.fullmatch(r"v\d+((alpha|beta)\d+)?", version):
            yield f"/apis/{group}/{version}" if group else f"/api/{version}"
            return
        if not qualifier:
            yield "/api/v1"
        for entry in (self._read("/apis") or {}).get("groups", ()):
            if qualifier in ("", entry["name"]):
                yield from (f"/apis/{served['groupVersion']}" for served in entry["versions"])

    def _read(self, path: str, query: Mapping[str, str] | None = None) -> Object | None:
        """Returns None if the path does not exist. Logs in again when the credentials have expired."""
        import httpx

        expired, problem = None, ""
        for pause in _PAUSES:
            time.sleep(pause)
            session = self._log_in(expired)
            try:
                response = session.http.get(path, params=query)
                if response.status_code in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                    return dict(response.json()) if response.is_success else None
            except (httpx.LocalProtocolError, ValueError):
                # The first of these errors quotes the invalid header, which may be the token.
                raise ClusterReadError(f"the request for {path} or its answer is malformed") from None
            except httpx.HTTPError as error:
                problem = f"{session.http.base_url.host} is unreachable ({error})"
                continue
            problem = f"the API server answered {response.status_code} {response.reason_phrase} to GET {path}"
            if response.status_code == HTTPStatus.UNAUTHORIZED:
                expired = session
            elif response.status_code != HTTPStatus.TOO_MANY_REQUESTS and not response.is_server_error:
                break
        raise ClusterReadError(problem)

    def _log_in(self, expired: "Session | None" = None) -> "Session":
        # The client libraries load slowly, and most previews read nothing.
        try:
            from ._login import LoginError, log_in
        except ImportError as error:
            advice = "Run `pulumi install`, and rename any module of yours that is named kubernetes"
            raise ClusterReadError(f"{error}. {advice}") from None

        with self._lock:
            if self._session is None or self._session is expired:
                try:
                    self._session = log_in(*self._settings)
                except LoginError as error:
                    raise ClusterReadError(str(error)) from None
            return self._session
