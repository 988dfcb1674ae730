"""Runs a real image registry, Debian's docker-registry, for tests."""

import base64
import hashlib
import json
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from eco2._base.processes import run
from lab.packages import APT
from tests.certificates import Authority

USER = "tester"
PASSWORD = "a password: for tests"
_BCRYPT = "$2b$04$lnSXQqsUp.IifO/FVYwkIODeuaqOlYLPYFxfCNBpAbdQlAqS7QbTy"
"""The password's bcrypt hash. The registry supports no other kind."""
_PACKAGE = "docker-registry"
_OCI = "application/vnd.oci.image."
_START_SECONDS = 60


@dataclass(frozen=True)
class Registry:
    host: str
    """The host and port, which prefix the names of the registry's images."""
    client: httpx.Client
    """A client that trusts the registry and is logged in."""
    log: Path
    """The log file, with one line per request."""

    def tags(self, name: str) -> list[str]:
        return sorted(self.client.get(f"/v2/{name}/tags/list").json().get("tags") or [])

    def log_in(self, folder: Path, password: str = PASSWORD) -> Path:
        """Writes credentials to ``folder`` as ``docker login`` does, and returns the folder for DOCKER_CONFIG."""
        login = base64.b64encode(f"{USER}:{password}".encode()).decode()
        folder.mkdir(exist_ok=True)
        (folder / "config.json").write_text(json.dumps({"auths": {self.host: {"auth": login}}}))
        return folder

    def put(self, name: str, tag: str, *processors: str) -> str:
        """Stores an empty image and returns its digest. For several architectures, it stores an index."""
        images = {processor: self._image(name, tag, processor) for processor in processors}
        if len(images) == 1:
            return str(self._manifest(name, images[processors[0]], tag)["digest"])
        entries = [
            {**self._manifest(name, image), "platform": {"os": "linux", "architecture": processor}}
            for processor, image in images.items()
        ]
        index = {"schemaVersion": 2, "mediaType": f"{_OCI}index.v1+json", "manifests": entries}
        return str(self._manifest(name, index, tag)["digest"])

    def _image(self, name: str, tag: str, processor: str) -> dict[str, Any]:
        settings = {"os": "linux", "architecture": processor, "author": tag, "rootfs": {"type": "layers"}}
        body = json.dumps(settings).encode()
        config = _descriptor(f"{_OCI}config.v1+json", body)
        upload = httpx.URL(self.client.post(f"/v2/{name}/blobs/uploads/").headers["Location"])
        self.client.put(upload.copy_add_param("digest", config["digest"]), content=body).raise_for_status()
        return {"schemaVersion": 2, "mediaType": f"{_OCI}manifest.v1+json", "config": config, "layers": []}

    def _manifest(self, name: str, manifest: dict[str, Any], tag: str = "") -> dict[str, Any]:
        body = json.dumps(manifest).encode()
        kind = manifest["mediaType"]
        stored = _descriptor(kind, body)
        path = f"/v2/{name}/manifests/{tag or stored['digest']}"
        self.client.put(path, content=body, headers={"Content-Type": kind}).raise_for_status()
        return stored


@contextmanager
def running_registry(
    folder: Path, address: str = "127.0.0.1", port: int = 0, *, authority: Authority | None = None, login: bool = False
) -> Iterator[Registry]:
    """Runs a registry that stores images in ``folder``.

    ``authority`` enables HTTPS, and ``login`` requires ``USER``.
    """
    folder.mkdir(parents=True, exist_ok=True)
    host = f"{address}:{port or _free_port(address)}"
    settings: dict[str, Any] = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(folder / "images")}, "delete": {"enabled": True}},
        "http": {"addr": host},
    }
    if authority:
        issued = authority.issue(address)
        settings["http"]["tls"] = {"certificate": str(issued.certificate), "key": str(issued.key)}
    if login:
        (folder / "htpasswd").write_text(f"{USER}:{_BCRYPT}\n")
        settings["auth"] = {"htpasswd": {"realm": "tests", "path": str(folder / "htpasswd")}}
    (folder / "config.yml").write_text(json.dumps(settings))
    client = httpx.Client(
        base_url=f"{'https' if authority else 'http'}://{host}",
        auth=(USER, PASSWORD) if login else None,
        verify=ssl.create_default_context(cafile=authority.certificate if authority else None),
        timeout=_START_SECONDS,
        trust_env=False,
    )
    command = [_program(), "serve", folder / "config.yml"]
    log = folder / "log"
    # Clear the environment: the registry would read Podman's REGISTRY_AUTH_FILE as one of its own settings.
    with client, log.open("ab") as out, subprocess.Popen(command, stdout=out, stderr=out, env={}) as process:
        try:
            _await(client, process, log)
            yield Registry(host, client, log)
        finally:
            process.kill()


def _program() -> Path:
    """Unpacks the package. Installing it would start a service that listens on all of the machine's addresses."""

    def unpack(folder: Path) -> None:
        run([*APT, "update", "--quiet"])
        run(["apt-get", "download", _PACKAGE], cwd=folder)
        run(["dpkg-deb", "--extract", next(folder.glob("*.deb")), folder])

    return Cache(get_cache_root()).ensure("programs", _PACKAGE, unpack) / "usr" / "bin" / _PACKAGE


def _await(client: httpx.Client, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + _START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with suppress(httpx.TransportError):
            client.get("/v2/").raise_for_status()
            return
        time.sleep(0.05)
    raise AssertionError(f"the registry did not start:\n{log.read_text()}")


def _free_port(address: str) -> int:
    with socket.create_server((address, 0)) as listener:
        return int(listener.getsockname()[1])


def _descriptor(kind: str, body: bytes) -> dict[str, Any]:
    return {"mediaType": kind, "digest": f"sha256:{hashlib.sha256(body).hexdigest()}", "size": len(body)}
