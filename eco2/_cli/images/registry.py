"""A read-only OCI distribution client that looks up an image's digest and architectures."""

import base64
import hashlib
import json
import os
import re
import ssl
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.request import parse_http_list

import httpx

from eco2._base.console import replace_control_characters
from eco2._base.errors import CliError
from eco2._cli.images.logins import DOCKER_HUB, Login, LoginError, find_stored_logins

_HOST = re.compile(r"([A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:]+\])(:[0-9]{1,5})?")
_PART = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_DIGEST = r"sha256:[0-9a-f]{64}"
_REST = re.compile(rf"({_PART}(?:/{_PART})*)(?::(\w[\w.-]{{0,127}}))?(?:@({_DIGEST}))?", re.ASCII)
_ECR = re.compile(r"[0-9]{12}\.dkr\.ecr(?:-fips)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?")

_MANIFESTS = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_MOST_BYTES = 4 * 1024 * 1024
_CONNECT_SECONDS = 5
_ANSWER_SECONDS = 20
_AUTHORITIES = ("/etc/docker/certs.d", "~/.docker/certs.d", "/etc/containers/certs.d", "~/.config/containers/certs.d")
"""Where Docker and Podman look for HOST/*.crt."""

LOCALHOST_DOMAIN = ".localhost"
"""Names in this domain mean this machine (RFC 6761). k3d uses them for its registries."""

_loading = threading.Lock()


class RegistryError(CliError):
    """The image could not be looked up."""


class NotFound(RegistryError):
    """The registry has no such image."""


class Denied(RegistryError):
    """The registry denies access. Some registries also do this for a repository that does not exist."""


class NotLoggedIn(Denied):
    """The registry requires a login, and accepts none of the stored ones."""


class _TooManyRequests(RegistryError):
    """The registry's rate limit is exceeded. It may be higher with a login."""


@dataclass(frozen=True)
class Reference:
    """The parts of an image's name, including the defaults that Docker and Kubernetes add to a short name."""

    host: str
    repository: str
    tag: str = ""
    digest: str = ""

    @classmethod
    def parse(cls, text: str) -> "Reference":
        """Splits an image name into its parts. Raises ``CliError`` if it is invalid."""
        host = registry_host(text)
        match = _REST.fullmatch(text.partition("/")[2] if host else text)
        if match is None or (host and not _HOST.fullmatch(host)):
            raise CliError(
                f"{text!r} is not a valid image name. Use a name like registry.example/team/app:1.2, with the path in "
                "lower case. It may end with @sha256: and 64 hexadecimal digits."
            )
        host = DOCKER_HUB if host in ("", "index.docker.io") else host
        repository = f"library/{match[1]}" if host == DOCKER_HUB and "/" not in match[1] else match[1]
        return cls(host, repository, match[2] or "", match[3] or "")

    @property
    def name(self) -> str:
        return f"{self.host}/{self.repository}"

    @property
    def is_local(self) -> bool:
        """Whether the registry is on this machine. Only such a registry may use plain HTTP."""
        return _is_loopback(self.hostname)

    @property
    def hostname(self) -> str:
        return re.sub(r":[0-9]+$", "", self.host).strip("[]").lower()


@dataclass(frozen=True)
class RegistryImage:
    digest: str
    """The digest of the image index, if there is one, because that digest covers all architectures."""
    processors: frozenset[str]
    """The image's Linux architectures, named as in the node label kubernetes.io/arch."""
    is_private: bool = False


def registry_host(text: str) -> str:
    """Returns the registry host in an image's name, or ""."""
    first, slash, _ = text.partition("/")
    return first if slash and (first == "localhost" or re.search(r"[.:A-Z]", first)) else ""


def login_command(host: str, engine: str) -> str:
    if ecr := _ECR.fullmatch(host):
        return f"aws ecr get-login-password --region {ecr[1]} | {engine} login --username AWS --password-stdin {host}"
    return f"{engine} login {host}"


@cache
def fetch_image_info(reference: Reference) -> RegistryImage:
    """Looks up an image, anonymously first as a node would. Results are cached. Raises ``RegistryError``."""
    try:
        with httpx.Client(
            verify=(trust := _create_tls_context(reference.host)),
            mounts={f"all://*{LOCALHOST_DOMAIN}": _LoopbackTransport(verify=trust)},
            timeout=httpx.Timeout(_ANSWER_SECONDS, connect=_CONNECT_SECONDS),
            # A proxy would resolve localhost to its own host.
            trust_env=not reference.is_local,
            event_hooks={"request": [lambda request: _check_encryption(reference, request.url)]},
        ) as client:
            return _try_stored_logins(_Repository(client, reference))
    except (httpx.HTTPError, httpx.InvalidURL, ImportError) as error:  # A SOCKS proxy needs an extra package.
        raise RegistryError(_format_unreachable_message(reference.host, error)) from None
    except LoginError as error:
        raise NotLoggedIn(str(error)) from None
    except (ValueError, LookupError, TypeError, AttributeError):
        raise RegistryError(f"{reference.host} does not respond like a container registry. Check the host.") from None


class _LoopbackTransport(httpx.HTTPTransport):
    """Connects to localhost for NAME.localhost, which some systems do not resolve and others pass on to DNS."""

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        url = request.url.copy_with(host="localhost")
        extensions = {"sni_hostname": request.url.host}
        return super().handle_request(
            httpx.Request(
                request.method,
                url,
                headers=request.headers,
                stream=request.stream,
                extensions={**request.extensions, **extensions},
            )
        )


def _try_stored_logins(repository: "_Repository") -> RegistryImage:
    reference = repository.reference
    try:
        return repository.fetch_image_info(None)
    except (Denied, _TooManyRequests) as error:
        failure: RegistryError = error
    is_private = isinstance(failure, Denied)
    for login in find_stored_logins(reference.host, reference.repository):
        try:
            return replace(repository.fetch_image_info(login), is_private=is_private)
        except Denied as error:
            failure = error
    raise failure


@dataclass(frozen=True)
class _Response:
    status: int
    url: httpx.URL
    """The final URL, after redirects."""
    challenge: str
    body: bytes


class _Repository:
    def __init__(self, client: httpx.Client, reference: Reference) -> None:
        self._client = client
        self.reference = reference
        host = "registry-1.docker.io" if reference.host == DOCKER_HUB else reference.host
        self._url = httpx.URL(f"https://{host}/v2/{reference.repository}/")
        self._login: Login | None = None
        self._authorization = ""
        self._was_challenged = False

    def fetch_image_info(self, login: Login | None) -> RegistryImage:
        self._login = login
        self._authorization = ""
        body = self._fetch_body(f"manifests/{self.reference.digest or self.reference.tag or 'latest'}")
        digest = f"sha256:{hashlib.sha256(body).hexdigest()}"
        manifest = json.loads(body)
        if self.reference.digest not in ("", digest):
            raise RegistryError(f"{self.reference.host} returned an image that does not match the requested digest.")
        if "manifests" in manifest:
            platforms = [entry.get("platform") or {} for entry in manifest["manifests"]]
        elif re.fullmatch(_DIGEST, config := manifest["config"]["digest"]):
            platforms = [json.loads(self._fetch_body(f"blobs/{config}"))]
        else:
            raise ValueError(config)
        return RegistryImage(
            digest, frozenset(str(platform["architecture"]) for platform in platforms if platform.get("os") == "linux")
        )

    def _fetch_body(self, path: str) -> bytes:
        answer = self._send_get(path)
        # Never send credentials to a server that the registry has redirected to.
        if answer.status == 401 and answer.url.netloc == self._url.netloc and not self._authorization:
            self._was_challenged = True
            self._authorization = self._answer_auth_challenge(answer.challenge)
            answer = self._send_get(path) if self._authorization else answer
        if answer.status == 404:
            raise NotFound(f"{self.reference.host} has no such {'digest' if self.reference.digest else 'name or tag'}.")
        return self._body_or_raise(answer, judges_login=self._authorization.startswith("Basic"))

    def _send_get(self, path: str) -> _Response:
        """Sends a GET request. httpx drops the Authorization header on a redirect to another origin."""
        headers = {"Accept": ", ".join(_MANIFESTS)}
        headers |= {"Authorization": self._authorization} if self._authorization else {}
        try:
            return self._send_request("GET", self._url.join(path), headers=headers, follow_redirects=True)
        except httpx.ConnectError as error:
            if not (self.reference.is_local and self._url.scheme == "https") or _is_untrusted(error):
                raise
        self._url = self._url.copy_with(scheme="http")
        return self._send_get(path)

    def _answer_auth_challenge(self, challenge: str) -> str:
        """Returns the Authorization header for a challenge. A Bearer challenge names the server that issues tokens."""
        scheme, parameters = parse_challenge(challenge)
        login = self._login
        if scheme != "bearer":
            return _basic_auth_header(login) if login else ""
        realm = httpx.URL(parameters["realm"])
        token_request = {
            "service": parameters.get("service", ""),
            "scope": f"repository:{self.reference.repository}:pull",
        }
        if login and login.is_identity_token:
            grant = {"grant_type": "refresh_token", "refresh_token": login.secret, "client_id": "eco2"}
            answer = self._send_request("POST", realm, data=token_request | grant)
        else:
            headers = {"Authorization": _basic_auth_header(login)} if login else {}
            answer = self._send_request(
                "GET", realm.copy_merge_params(token_request), headers=headers, follow_redirects=True
            )
        granted = json.loads(self._body_or_raise(answer, judges_login=True))
        # httpx would include a token that is not a valid header value in its error message.
        if not re.fullmatch(r"[!-~]+", token := granted.get("token") or granted["access_token"]):
            raise ValueError
        return f"Bearer {token}"

    def _send_request(self, method: str, url: httpx.URL, **options: Any) -> _Response:
        body = bytearray()
        deadline = time.monotonic() + _ANSWER_SECONDS
        with self._client.stream(method, url, **options) as response:
            for piece in response.iter_bytes():
                body += piece
                if len(body) > _MOST_BYTES or time.monotonic() > deadline:
                    raise RegistryError(f"The response of {self.reference.host} is too large or too slow.")
        return _Response(response.status_code, response.url, response.headers.get("WWW-Authenticate", ""), bytes(body))

    def _body_or_raise(self, answer: _Response, *, judges_login: bool) -> bytes:
        host = self.reference.host
        if answer.status == 403 and not self._was_challenged:
            if self.reference.is_local:
                raise RegistryError(
                    f"{host} answers 403 without asking for a login, so it may not be a registry. On macOS, AirPlay "
                    "uses port 5000: run the registry on another port, such as 5001."
                )
            raise Denied(f"{host} answers 403: the image does not exist, or this machine is refused.")
        if answer.status in (401, 403):
            if self._login is None:
                raise NotLoggedIn(f"{host} requires a login and none is stored, or the image does not exist.")
            # Some registries answer 403 for a missing tag, so only 401 shows that a login is bad.
            if judges_login and answer.status == 401:
                raise NotLoggedIn(f"{host} refuses the stored login, which may have expired.")
            raise Denied(f"{host} does not have this image, or the stored login may not read it.")
        if answer.status == 429:
            raise _TooManyRequests(
                f"{host} reports too many requests from this machine. Log in to it, or try again later."
            )
        if answer.status != 200:
            raise RegistryError(f"{host} answers with the status {answer.status}.")
        return answer.body


def parse_challenge(header: str) -> tuple[str, dict[str, str]]:
    """Returns the scheme and the parameters of a WWW-Authenticate header, with names in lower case."""
    scheme, _, rest = header.strip().partition(" ")
    pairs = (item.partition("=") for item in parse_http_list(rest))
    return scheme.lower(), {name.strip().lower(): value.strip().strip('"') for name, _, value in pairs}


def _basic_auth_header(login: Login) -> str:
    return "Basic " + base64.b64encode(f"{login.user}:{login.secret}".encode()).decode()


def _check_encryption(reference: Reference, url: httpx.URL) -> None:
    if url.scheme != "https" and not (reference.is_local and _is_loopback(url.host)):
        raise RegistryError(
            f"{reference.host} redirects to {replace_control_characters(url.host)} without HTTPS, which is not allowed."
        )


def _is_loopback(host: str) -> bool:
    with suppress(ValueError):
        return ip_address(host).is_loopback
    return host == "localhost" or host.endswith(LOCALHOST_DOMAIN)


def _create_tls_context(host: str) -> ssl.SSLContext:
    """Trusts the public CAs, the system's CAs, SSL_CERT_FILE, and the CAs that Docker has for this host."""
    files = [str(file) for folder in _AUTHORITIES for file in Path(os.path.expanduser(folder), host).glob("*.crt")]
    with _loading:
        return _cached_tls_context(*filter(None, [os.environ.get("SSL_CERT_FILE"), *files]))


@cache
def _cached_tls_context(*files: str) -> ssl.SSLContext:
    """Returns a cached context, because loading the CAs takes longer than a registry request."""
    context = httpx.create_ssl_context(trust_env=False)
    context.load_default_certs()
    for file in files:
        try:
            context.load_verify_locations(file)
        except OSError:
            raise RegistryError(f"{file} cannot be read as certificates in PEM format.") from None
    return context


def _is_untrusted(error: Exception) -> bool:
    return "CERTIFICATE_VERIFY_FAILED" in str(error)


def _format_unreachable_message(host: str, error: Exception) -> str:
    reason = replace_control_characters(re.sub(r"\[[^]]*\] | \(_ssl\.c:[0-9]+\)", "", str(error)))[:200].rstrip(".")
    if _is_untrusted(error):
        return f"{host} is not trusted ({reason}). For a private CA, set SSL_CERT_FILE to its certificate."
    if "[SSL" in str(error):
        return f"{host} does not support HTTPS ({reason}). Only a registry on localhost may use plain HTTP."
    if isinstance(error, httpx.TimeoutException):
        return f"The request to {host} timed out."
    return f"{host} cannot be reached from this machine ({reason})."
