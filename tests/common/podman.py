"""Configures Podman to build unmodified Dockerfiles on the lab's stand-ins for the public Python images."""

from contextlib import closing
from pathlib import Path

from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from eco2._base.processes import run
from eco2._cli.containers.podman import PACKAGES
from lab import packages
from lab.builder.dockerfiles import CERTIFICATES, host_pip_settings, pip_settings
from lab.builder.images import IMAGES, PROJECT_BASE, ImageBuilder
from lab.builder.tools import ToolBuilder
from tests.common.clients import ROOT

_STAND_INS = {"python-builder": "python:3.13", PROJECT_BASE: "python:3.13-slim"}

_FILES = {
    "CONTAINERS_CONF": """
[containers]
volumes = ["{certificates}:{certificates}:ro", "{folder}/pip.conf:/etc/pip.conf:ro"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
""",
    "CONTAINERS_STORAGE_CONF": """
[storage]
driver = "overlay"
graphroot = "{folder}/root"
runroot = "{folder}/run"
[storage.options.overlay]
skip_mount_home = "true"
""",
    "CONTAINERS_REGISTRIES_CONF": """
unqualified-search-registries = ["docker.io"]
[[registry]]
location = "docker.io"
blocked = true
[[registry]]
location = "{registry}"
insecure = true
""",
}


def podman_environment(folder: Path, registry: str) -> dict[str, str]:
    """Returns variables that make Podman keep its files in ``folder`` and push to ``registry`` over HTTP.

    Needs root.
    """
    packages.install_missing(PACKAGES)
    folder.mkdir(parents=True)
    (folder / "pip.conf").write_text(pip_settings(host_pip_settings()))
    for variable, text in _FILES.items():
        (folder / variable).write_text(text.format(folder=folder, registry=registry, certificates=CERTIFICATES))
    environment = {variable: str(folder / variable) for variable in _FILES} | {"BUILDAH_ISOLATION": "chroot"}
    cache = Cache(get_cache_root())
    bases = [image for image in IMAGES if image.name in _STAND_INS]
    with (
        cache.hold_build_lock(),
        closing(ToolBuilder(cache, [])) as tools,
        closing(ImageBuilder(cache, ROOT, tools, bases)) as images,
    ):
        images.start()
        for name, public in _STAND_INS.items():
            run(["podman", "load", "--quiet", "--input", images.wait_for_archive(name)], environment=environment)
            run(["podman", "tag", images.reference(name), f"docker.io/library/{public}"], environment=environment)
    return environment
