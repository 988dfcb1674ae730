"""Tests the SBOM with a small archive in the format that buildah writes for the app image."""

import io
import json
import tarfile
from collections.abc import Mapping
from importlib.metadata import distribution
from pathlib import Path

import pytest

from lab.builder.photo_decoders import read_versions
from lab.builder.sbom import SCHEMA, build_sbom
from tests.common.platforms import linux_only

STATUS = """\
Package: libc6
Status: install ok installed
Architecture: amd64
Version: 2.41-12
Description: C library
 on several lines

Package: gone
Status: deinstall ok config-files
Architecture: amd64
Version: 1
"""
BASE = {
    "var/lib/dpkg/status": STATUS,
    "usr/lib/os-release": 'NAME="Debian"\nVERSION_ID="13"\nID=debian\n',
    "usr/lib/python3/dist-packages/pip-25.dist-info/METADATA": "Name: pip\nVersion: 25\n",
    "opt/app/lib/old-1.dist-info/METADATA": "Name: old\nVersion: 1\n",
}
PACKAGES = {
    "opt/app/lib/Grpc_Io-1.2.dist-info/METADATA": "Name: Grpc_Io\nVersion: 1.2\n\nName: in the text\n",
    "opt/app/lib/.wh.old-1.dist-info": "",
}
DECODERS = {"struktur:libheif": "1.2.3"}


def tar_bytes(files: Mapping[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return buffer.getvalue()


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    layers = [tar_bytes({name: text.encode() for name, text in files.items()}) for files in (BASE, PACKAGES)]
    manifest = [{"Config": "0a1b.json", "RepoTags": ["localhost/eco2/app:0a"], "Layers": ["0.tar", "1.tar"]}]
    file = tmp_path / "image.tar"
    file.write_bytes(
        tar_bytes(
            {
                "0.tar": layers[0],
                "1.tar": layers[1],
                "0a1b.json": json.dumps({"created": "2026-01-02T03:04:05.678901234Z"}).encode(),
                "manifest.json": json.dumps(manifest).encode(),
            }
        )
    )
    return file


def test_sbom_lists_only_installed_packages_and_decoders(archive: Path) -> None:
    document = json.loads(build_sbom(archive, DECODERS))
    assert {component["purl"] for component in document["components"]} == {
        "pkg:deb/debian/libc6@2.41-12?arch=amd64&distro=debian-13",
        "pkg:generic/libheif@1.2.3",
        "pkg:pypi/grpc-io@1.2",
    }
    assert document["metadata"]["component"]["version"] == "sha256:0a1b"


def test_decoder_has_a_cpe_name(archive: Path) -> None:
    components = json.loads(build_sbom(archive, DECODERS))["components"]
    assert [item["cpe"] for item in components if "cpe" in item] == ["cpe:2.3:a:struktur:libheif:1.2.3:*:*:*:*:*:*:*"]


@linux_only
def test_decoders_of_the_locked_wheels_report_their_versions() -> None:
    versions = read_versions()
    [libheif] = (file.name for file in distribution("pillow-heif").files if file.name.startswith("libheif-"))
    assert libheif.endswith(f".so.{versions['struktur:libheif']}")


def test_sbom_matches_cyclonedx_schema(archive: Path) -> None:
    # Import here: it takes seconds, which every process would otherwise spend during test collection.
    from cyclonedx.validation.json import JsonStrictValidator

    assert JsonStrictValidator(SCHEMA).validate_str(build_sbom(archive, DECODERS)) is None
    broken = build_sbom(archive, DECODERS).replace('"type": "container"', '"type": "box"')
    assert JsonStrictValidator(SCHEMA).validate_str(broken) is not None, "the validator accepts an invalid document"


def test_sbom_is_reproducible(archive: Path) -> None:
    assert build_sbom(archive, DECODERS) == build_sbom(archive, DECODERS)
