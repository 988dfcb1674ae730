"""Writes a CycloneDX bill of materials with an image's Python packages, Debian packages and native photo decoders."""

import json
import re
import tarfile
import uuid
from collections.abc import Iterator, Mapping
from datetime import datetime
from email.parser import HeaderParser
from pathlib import Path, PurePosixPath

from cyclonedx.model.bom import Bom, BomMetaData
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output import make_outputter
from cyclonedx.schema import OutputFormat, SchemaVersion
from packageurl import PackageURL

from eco2._base.cache import Cache
from eco2._base.console import say
from eco2._base.paths import Checkout, get_cache_root
from lab import packages
from lab.builder.building import build_application_images
from lab.builder.dockerfiles import Buildah

SCHEMA = SchemaVersion.V1_6

_DPKG_STATUS = "var/lib/dpkg/status"
_RELEASE = "usr/lib/os-release"
_DEBIAN_PYTHON_PREFIX = "usr/lib/python3/"
"""Python packages in this folder are listed as Debian packages."""
_READ = re.compile(rf"{_DPKG_STATUS}|{_RELEASE}|(?!{_DEBIAN_PYTHON_PREFIX}).+\.dist-info/METADATA")
_REMOVED = ".wh."
"""The prefix of a whiteout file, which deletes a file of a lower layer."""


def write_sbom(checkout: Checkout, out: Path) -> None:
    """Write the bill of materials of the app's image. Build the image first if it is missing."""
    packages.install_missing(packages.IMAGE_BUILD_PACKAGES)
    with build_application_images(checkout) as images:
        archive = images.wait_for_archive("app")
        text = build_sbom(archive, read_decoder_versions(archive))
    out.parent.mkdir(parents=True, exist_ok=True)
    out.write_text(text + "\n")
    say(f"{out}")


def read_decoder_versions(archive: Path) -> dict[str, str]:
    """Run the image, and return the versions of its photo decoders by ``vendor:product``."""
    program = Path(__file__).with_name("photo_decoders.py").read_text()
    with Cache(get_cache_root()).temporary_directory() as storage:
        return dict(json.loads(Buildah(storage).run_in_archive(archive, "python", "-c", program)))


def build_sbom(archive: Path, decoder_versions: Mapping[str, str]) -> str:
    """Return the bill of materials of an archive from ``buildah push``. The output is reproducible."""
    files: dict[str, bytes] = {}
    with tarfile.open(archive) as tar:
        [manifest] = json.loads(_read_member(tar, "manifest.json"))
        created = datetime.fromisoformat(json.loads(_read_member(tar, manifest["Config"]))["created"])
        for layer in manifest["Layers"]:
            with tarfile.open(fileobj=tar.extractfile(layer)) as content:
                apply_layer(files, content)
    name = manifest["RepoTags"][0].rpartition(":")[0]
    # This is the digest of the configuration, which covers the content of all layers.
    identity = manifest["Config"].removesuffix(".json")
    root = Component(type=ComponentType.CONTAINER, name=name, version=f"sha256:{identity}", bom_ref=identity)
    components = [*list_python_packages(files), *list_debian_packages(files), *list_decoders(decoder_versions)]
    bom = Bom(
        serial_number=uuid.uuid5(uuid.NAMESPACE_OID, identity),
        metadata=BomMetaData(component=root, timestamp=created),
        components=components,
    )
    bom.register_dependency(root, components)
    return make_outputter(bom, OutputFormat.JSON, SCHEMA).output_as_string(indent=2)


def apply_layer(files: dict[str, bytes], layer: tarfile.TarFile) -> None:
    """Apply a layer's additions and deletions to ``files``, which holds the package metadata."""
    for member in layer:
        path = PurePosixPath(member.name)
        if path.name.startswith(_REMOVED):
            gone = str(path.with_name(path.name.removeprefix(_REMOVED)))
            for name in [name for name in files if name == gone or name.startswith(f"{gone}/")]:
                del files[name]
        elif member.isfile() and _READ.fullmatch(str(path)):
            files[str(path)] = _read_member(layer, member)


def list_python_packages(files: Mapping[str, bytes]) -> Iterator[Component]:
    """Yield the packages that pip installed."""
    for path, content in files.items():
        if path.endswith("/METADATA"):
            metadata = HeaderParser().parsestr(content.decode())
            name = re.sub(r"[-_.]+", "-", metadata["Name"]).lower()
            version = metadata["Version"]
            yield _build_sbom_component(PackageURL("pypi", None, name, version))


def list_debian_packages(files: Mapping[str, bytes]) -> Iterator[Component]:
    """Yield the packages that dpkg installed."""
    release = dict(re.findall(r'^(ID|VERSION_ID)="?([^"\n]+)', files[_RELEASE].decode(), re.MULTILINE))
    distro = f"{release['ID']}-{release['VERSION_ID']}"
    for paragraph in files[_DPKG_STATUS].decode().strip().split("\n\n"):
        package = HeaderParser().parsestr(paragraph)
        if package["Status"].endswith(" installed"):
            qualifiers = {"arch": package["Architecture"], "distro": distro}
            yield _build_sbom_component(
                PackageURL("deb", release["ID"], package["Package"], package["Version"], qualifiers)
            )


def list_decoders(versions: Mapping[str, str]) -> Iterator[Component]:
    """Yield the native libraries. They belong to no package index, so scanners need their CPE names."""
    for library, version in versions.items():
        component = _build_sbom_component(PackageURL("generic", None, library.partition(":")[2], version))
        component.cpe = f"cpe:2.3:a:{library}:{version}:*:*:*:*:*:*:*"
        yield component


def _build_sbom_component(url: PackageURL) -> Component:
    return Component(type=ComponentType.LIBRARY, name=url.name, version=url.version, purl=url, bom_ref=url.to_string())


def _read_member(tar: tarfile.TarFile, member: str | tarfile.TarInfo) -> bytes:
    file = tar.extractfile(member)
    if file is None:
        raise ValueError(f"{member} is not a file")
    return file.read()
