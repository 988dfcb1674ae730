"""Third-party manifests, pinned by checksum. They are downloaded once and verified on every read."""

import hashlib
import urllib.error
import urllib.request
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pulumi
import yaml

from eco2._libyaml import SafeLoader

from .default_manifests import list_former_urls

MAX_BYTES = 8 * 1024 * 1024
"""The largest manifest here has 4.6 MB."""
DOWNLOAD_TIMEOUT_SECONDS = 30
CACHE = Path.home() / ".cache" / "eco2" / "manifests"
PROJECT_ROOT = Path(__file__).resolve().parents[3]

_PIN = "python -m eco2.infra.manifests pin --stack <stack>"

KubernetesObject = dict[str, Any]


class Loader(SafeLoader):
    """With libyaml, it parses the largest manifest in about a second."""


def _construct_string(loader: Loader, node: yaml.ScalarNode) -> str:
    """Loads a bare ``=`` as a string. YAML 1.1 gives it a special type, which PyYAML cannot construct."""
    return str(node.value)


Loader.add_constructor("tag:yaml.org,2002:value", _construct_string)


class ManifestError(pulumi.RunError):
    """A manifest is unavailable or does not match its checksum. Pulumi prints the message without a stack trace."""


def find_project_root() -> Path:
    """Returns the nearest folder with a Pulumi.yaml, as Pulumi does, or else the package's root."""
    for folder in (Path.cwd(), *Path.cwd().parents):
        if (folder / "Pulumi.yaml").is_file():
            return folder
    return PROJECT_ROOT


@dataclass(frozen=True)
class Manifest:
    """A manifest's location and expected checksum. ``key`` is the name of the setting, for error messages."""

    key: str
    location: str
    """A URL or a file. A relative path starts at ``root``."""
    sha256: str
    root: Path = field(default_factory=find_project_root)
    cache: Path = CACHE

    def objects(self) -> list[KubernetesObject]:
        """Returns the parsed objects. Raises ``ManifestError`` if the manifest is missing, too large, invalid, or
        fails its checksum.
        """
        try:
            return [document for document in yaml.load_all(self.verified(), Loader=Loader) if document]
        except yaml.YAMLError as error:
            raise ManifestError(f"{self.location} is not valid YAML: {error}") from None

    def verified(self) -> bytes:
        if not self.sha256:
            raise ManifestError(f"{self.key}Sha256 is empty, so {self.location} cannot be verified. Pin it: {_PIN}")
        cached = self.cache / f"{self.sha256}.yaml"
        if is_url(self.location) and cached.is_file() and digest(body := cached.read_bytes()) == self.sha256:
            return body
        body = self.fetch()
        if digest(body) != self.sha256:
            raise ManifestError(
                f"{self.location} has the checksum {digest(body)}, but {self.key}Sha256 is {self.sha256}. "
                f"If you expect this change, review the manifest and pin it: {_PIN}"
            )
        if is_url(self.location):
            self._write_cache_file(cached, body)
        return body

    def fetch(self) -> bytes:
        """Returns the earlier default that the checksum pins, or else the unverified content of ``location``.

        Raises ``ManifestError`` if nothing matches and a release is unreadable, because that may be the pinned one.
        """
        former_urls = list_former_urls(self.location) if self.sha256 else []
        bodies: dict[str, bytes] = {}
        errors: list[ManifestError] = []
        for location in (self.location, *former_urls):
            try:
                bodies[location] = read(location, self.root)
            except ManifestError as error:
                errors.append(error)
                continue
            if digest(bodies[location]) == self.sha256:
                return bodies[location]
        if errors:
            raise errors[0]
        return bodies[self.location]

    def _write_cache_file(self, cached: Path, body: bytes) -> None:
        """Writes the cache file atomically, so that a concurrent run never reads a partial file."""
        cached.parent.mkdir(parents=True, exist_ok=True)
        unfinished = cached.with_suffix(".unfinished")
        unfinished.write_bytes(body)
        unfinished.replace(cached)


def is_url(location: str) -> bool:
    return location.startswith(("https://", "http://"))


def digest(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def read(location: str, root: Path = PROJECT_ROOT) -> bytes:
    """Returns the manifest's bytes. Raises ``ManifestError`` if it is unreadable or larger than ``MAX_BYTES``."""
    try:
        body = download_manifest(location) if is_url(location) else (root / location).read_bytes()
    except (OSError, urllib.error.URLError) as error:
        raise ManifestError(f"Cannot read the manifest {location}: {error}") from error
    if len(body) > MAX_BYTES:
        raise ManifestError(f"{location} is larger than {MAX_BYTES} bytes. Check that it is an operator's manifest.")
    return body


def download_manifest(url: str) -> bytes:
    with urllib.request.urlopen(url, timeout=DOWNLOAD_TIMEOUT_SECONDS) as response:
        return bytes(response.read(MAX_BYTES + 1))
