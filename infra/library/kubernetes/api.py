"""Reads objects from a Kubernetes API server. Its methods block, and any thread may call them."""

import json
import re
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus
from http.client import responses
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

if TYPE_CHECKING:
    from .login import Session

Object = dict[str, Any]

ALL_NAMESPACES = "*"
PAUSES = (0, 0.5, 2)
"""The seconds before each attempt of a request."""


class ClusterReadError(Exception):
    """The cluster is unreachable, or has rejected the login or the request."""


class MissingContextError(ClusterReadError):
    """The kubeconfig lacks the context that the provider's settings name."""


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
        return self._log_in().server

    def get(self, resource: str, name: str, namespace: str) -> Object | None:
        found = self._find_type(resource)
        return self._read(f"{self._build_path(found, namespace)}/{quote(name, safe='')}") if found else None

    def list_objects(self, resource: str, namespace: str, fields: str) -> list[Object]:
        if not (found := self._find_type(resource)):
            return []
        listing = self._read(f"{self._build_path(found, namespace)}?fieldSelector={quote(fields)}") or {}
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

    def _read(self, path: str) -> Object | None:
        """Returns None if the path does not exist. Logs in again when the credentials have expired."""
        expired = None
        problem = ""
        for pause in PAUSES:
            time.sleep(pause)
            session = self._log_in(expired)
            try:
                status, body = session.get(path)
                if status in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                    return dict(json.loads(body)) if status == HTTPStatus.OK else None
            except ConnectionError as error:
                problem = str(error)
                continue
            except ValueError:
                # The error quotes an invalid header, which may be the token.
                raise ClusterReadError(f"the request for {path} or its answer is malformed") from None
            problem = f"the API server answered {status} {responses.get(status, 'Error')} to GET {path}"
            if status == HTTPStatus.UNAUTHORIZED:
                expired = session
            elif status != HTTPStatus.TOO_MANY_REQUESTS and status < HTTPStatus.INTERNAL_SERVER_ERROR:
                break
        raise ClusterReadError(problem)

    def _log_in(self, expired: "Session | None" = None) -> "Session":
        # The client libraries load slowly, and most previews read nothing.
        try:
            from .login import LoginError, UnknownContextError, log_in
        except ImportError as error:
            advice = "Run `pulumi install`, and rename any module of yours that is named kubernetes"
            raise ClusterReadError(f"{error}. {advice}") from None

        with self._lock:
            if self._session is None or self._session is expired:
                try:
                    self._session = log_in(*self._settings)
                except UnknownContextError as error:
                    raise MissingContextError(str(error)) from None
                except LoginError as error:
                    raise ClusterReadError(str(error)) from None
            return self._session
