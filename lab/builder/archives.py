"""Writes single-layer image archives in the format that ``ctr images import`` and ``buildah pull`` read."""

import hashlib
import io
import json
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True, kw_only=True)
class ImageConfig:
    """The image's defaults for a container."""

    entrypoint: tuple[str, ...] = ()
    user: str = "0:0"
    environment: Mapping[str, str] = field(default_factory=dict)

    def to_document(self, layer_digest: str) -> bytes:
        """Return the image configuration as it is stored in the archive."""
        environment = {"PATH": SEARCH_PATH, **self.environment}
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {
                "User": self.user,
                "Entrypoint": list(self.entrypoint),
                "Env": [f"{name}={value}" for name, value in environment.items()],
            },
            # Tools that add layers expect one history entry per layer.
            "history": [{"created_by": "eco2 lab"}],
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer_digest}"]},
        }
        return json.dumps(config, sort_keys=True).encode()


def write_archive(layer: Path, config: ImageConfig, name: str, archive: Path) -> None:
    """Wrap a layer (a tar of the root file system) into an archive of the image ``name``."""
    with layer.open("rb") as content:
        digest = hashlib.file_digest(content, "sha256").hexdigest()
    document = config.to_document(digest)
    config_name = f"{hashlib.sha256(document).hexdigest()}.json"
    manifest = [{"Config": config_name, "RepoTags": [name], "Layers": [f"{digest}.tar"]}]
    with tarfile.open(archive, "w") as tar:
        _add_file(tar, config_name, document)
        _add_file(tar, "manifest.json", json.dumps(manifest).encode())
        tar.add(layer, f"{digest}.tar", filter=_clear_owner_and_time)


def write_layer(files: Mapping[str, Path], layer: Path) -> None:
    """Write a layer with these executable files (path in the image → source) and an empty ``/tmp``."""
    with tarfile.open(layer, "w") as tar:
        directory = tarfile.TarInfo("tmp")
        directory.type = tarfile.DIRTYPE
        directory.mode = 0o1777
        tar.addfile(directory)
        for target, source in sorted(files.items()):
            info = _clear_owner_and_time(tar.gettarinfo(source, target.lstrip("/")))
            info.mode = 0o755
            with source.open("rb") as content:
                tar.addfile(info, content)


def _add_file(tar: tarfile.TarFile, name: str, content: bytes) -> None:
    info = tarfile.TarInfo(name)
    info.size = len(content)
    tar.addfile(info, io.BytesIO(content))


def _clear_owner_and_time(info: tarfile.TarInfo) -> tarfile.TarInfo:
    """Clear the owner and the time, so that equal content gives an equal archive."""
    info.uid = info.gid = 0
    info.uname = info.gname = ""
    info.mtime = 0
    return info
