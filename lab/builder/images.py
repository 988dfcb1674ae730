"""Lists the lab's container images and builds those that are not cached. Tags are content hashes."""

import os
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.parallel import collect_results
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT, get_cache_root
from lab.builder import conda
from lab.builder.archives import SEARCH_PATH, ImageConfig, write_archive, write_layer
from lab.builder.debian import (
    CONDA_PREFIX,
    MINIMAL_RECIPE,
    TESTING_SUITE,
    Account,
    RootFileSystem,
    build_minimal,
    find_testing_version,
)
from lab.builder.dockerfiles import Buildah
from lab.builder.tools import CLOUDNATIVE_PG_BEFORE, ToolBuilder

RABBITMQ_UID = 999
"""The user that the cluster operator runs brokers as."""

RABBITMQ = conda.Package(
    file="linux-64/rabbitmq-server-4.2.5-ha770c72_1.conda",
    sha256="384e9342b759c00496f384287bd41d23ec0cc19349d7cdce9c833356493fe032",
)
RABBITMQ_BEFORE = conda.Package(
    file="linux-64/rabbitmq-server-4.1.3-ha770c72_0.conda",
    sha256="15a543c7fd2ac9392e428a7fcd9d5ec40561f6e7c525558dfd7cc84009fd9416",
)
"""The previous release series, for tests of broker upgrades."""

SEAWEEDFS = conda.Package(
    file="linux-64/seaweedfs-4.09-hfc2019e_0.conda",
    sha256="c8093da2ac314b4eaa489a92a5b55fed38721d7b523fd2e91286a256a48159fd",
)
"""From 4.12 to 4.20 an idle server can take whole cores (seaweedfs/seaweedfs#9045)."""

TRAEFIK_PACKAGE = conda.Package(
    file="linux-64/traefik-3.7.1-h1266ff2_0.conda",
    sha256="3b807f754028a8c3df7e3f3abc88c441b33dc6d85601ec14faaca91b106a448a",
)

_ERLANG = ("base", "eldap", "inets", "mnesia", "os-mon", "runtime-tools", "ssl", "syntax-tools", "tools", "xmerl")
"""The parts of Erlang that RabbitMQ uses. Debian's packages are much smaller than conda-forge's."""

_RABBITMQ_ACCOUNT = Account(name="rabbitmq", number=RABBITMQ_UID, home="/var/lib/rabbitmq")
_RABBITMQ_FOLDERS = (
    "chroot $1 install --directory --owner=rabbitmq --group=rabbitmq "
    "/etc/rabbitmq /var/lib/rabbitmq /var/lib/rabbitmq/mnesia /var/log/rabbitmq"
)

_RABBITMQ_LAYOUT = (
    f"mv $1{CONDA_PREFIX}/lib/rabbitmq $1/opt/rabbitmq && rm -r $1{CONDA_PREFIX} && cd $1/opt/rabbitmq",
    # Settings in /etc/rabbitmq and data in /var/lib/rabbitmq, as in the official image.
    "sed -i 's/^SYS_PREFIX=.*/SYS_PREFIX=/' sbin/rabbitmq-defaults",
    "install plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin sbin",
    # The CLI tools are copies of one program, so hard links save space.
    "for name in escript/*-*; do ln --force escript/rabbitmqctl $name; done",
    _RABBITMQ_FOLDERS,
)

_DEBIAN_RABBITMQ_LAYOUT = (
    "cd $1 && mv usr/lib/rabbitmq/lib/rabbitmq_server-* opt/rabbitmq",
    # Debian's wrapper scripts redirect the log, and its data folder contains an Erlang cookie.
    "rm -r usr/sbin/rabbitmq* usr/lib/rabbitmq etc/rabbitmq var/lib/rabbitmq var/log/rabbitmq",
    _RABBITMQ_FOLDERS,
    # Debian permits transient queues by default, unlike the official image. A file in conf.d cannot undo that, because
    # it would also override rabbitmq.conf.
    "sed -i 's/{env, *\\[/&{permit_deprecated_features, #{transient_nonexcl_queues => false}},/' "
    "opt/rabbitmq/plugins/rabbit-*/ebin/rabbit.app",
    "grep --quiet transient_nonexcl_queues opt/rabbitmq/plugins/rabbit-*/ebin/rabbit.app",
)

POSTGRES_PROGRAMS = "/usr/lib/postgresql/17/bin"

_SLIM_POSTGRES = (
    "cd $1 && rm -rf var/lib/postgresql/17 etc/postgresql/17 usr/lib/postgresql/17/lib/llvmjit.so "
    "usr/lib/postgresql/17/lib/bitcode usr/lib/*/libLLVM* usr/lib/*/libz3*"
)
"""Removes the database that the package creates, and the JIT compiler, which is half of its size."""

_POSTGRES_ENVIRONMENT = {"PATH": f"{SEARCH_PATH}:{POSTGRES_PROGRAMS}", "LANG": "C.UTF-8"}

_CLOUDNATIVE_PG_UID = 26
"""The user and group that CloudNativePG runs PostgreSQL as."""

ALERTMANAGER = "alertmanager"
NGINX = "nginx"
TRAEFIK = "traefik"
S3 = "seaweedfs"
CLOUDNATIVE_PG = ("cloudnative-pg", "postgres-cluster")
KEDA = ("keda-operator", "keda-metrics-apiserver", "keda-admission-webhooks")
METRICS_SERVER = "metrics-server"

MODEL_FOR_COMPOSE = "builtin-model"
MODEL_FOR_NODES = "builtin-model-with-weights"
BROKER = "rabbitmq"
OLD_BROKER = "rabbitmq-before"
NEXT_BROKER = "rabbitmq-next"
DEFAULT_SERIES = RABBITMQ.version.rpartition(".")[0]
TESTING_SERIES = ("4.3", "4.4")
"""The series that the lab accepts from Debian's testing suite, which has one at a time."""
NEXT = "next"
"""Selects whichever of those is available."""
BROKER_BY_SERIES = {DEFAULT_SERIES: BROKER, **dict.fromkeys((*TESTING_SERIES, NEXT), NEXT_BROKER)}
SERIES_VARIABLE = "ECO2_LAB_RABBITMQ"
"""The environment variable through which tests select the series of every broker that they start."""
PROJECT_BASE = "python-slim"
"""The base image for a project's own Dockerfile."""

_KEPT_BUILDS = 3
_PARALLEL_BUILDS = 2
_LAYER = "layer.tar"
_RABBITMQ_PACKAGE = "rabbitmq-server"


@dataclass(frozen=True, kw_only=True)
class DebianImage:
    """An image built from Debian packages."""

    name: str
    files: RootFileSystem
    config: ImageConfig = field(default_factory=ImageConfig)
    conda_package: conda.Package | None = None
    """A package that Debian lacks in this version. The image's tag starts with its version."""


@dataclass(frozen=True, kw_only=True)
class NextBrokerImage:
    """RabbitMQ from Debian's testing suite. The patch release is known only after the build, so the tag omits it."""

    name: str
    files: RootFileSystem


@dataclass(frozen=True, kw_only=True)
class ProgramImage:
    """An image that contains only one of the lab's programs, at ``path``."""

    name: str
    path: str
    user: str = "1000:1000"
    program: str = ""
    """The program's name, if it differs from the image's."""
    copies: tuple[str, ...] = ()
    """Additional paths for the same program."""

    @property
    def source(self) -> str:
        """The program's name."""
        return self.program or self.name

    @property
    def config(self) -> ImageConfig:
        return ImageConfig(entrypoint=(self.path,), user=self.user)


@dataclass(frozen=True, kw_only=True)
class DockerfileImage:
    """An image built from a Dockerfile. ``context`` is relative to the checkout's root."""

    name: str
    context: str
    bases: Mapping[str, str]
    """The names of its base images, by the Dockerfile's build arguments."""
    dockerfile: str = "Dockerfile"
    target: str = ""
    """The build stage, if it is not the last one."""


Image = DebianImage | NextBrokerImage | ProgramImage | DockerfileImage


def read_series_choice() -> str:
    """Return the RabbitMQ series that the environment names, or ``NEXT``. Raises ``CliError``."""
    choice = os.environ.get(SERIES_VARIABLE) or DEFAULT_SERIES
    if choice not in BROKER_BY_SERIES:
        raise CliError(f"the lab has no RabbitMQ {choice}: choose one of {', '.join(BROKER_BY_SERIES)}")
    return choice


def get_selected_series() -> str:
    """Return the series of the brokers that tests start. Raises ``CliError``."""
    choice = read_series_choice()
    return find_next_series() if choice == NEXT else choice


def find_next_series() -> str:
    """Return the series of ``NEXT_BROKER``: the chosen one, or else the newest cached one, or else Debian's.

    The cache comes before Debian, so that a running lab keeps its series. Raises ``SeriesUnavailableError``.
    """
    if (choice := read_series_choice()) in TESTING_SERIES:
        return choice
    cache = Cache(get_cache_root())
    for series in reversed(TESTING_SERIES):
        if cache.entry_path(f"images/{NEXT_BROKER}", _hash_next_broker(series)).is_dir():
            return series
    return ".".join(find_testing_version(_RABBITMQ_PACKAGE, TESTING_SERIES).split(".")[:2])


def _hash_next_broker(series: str) -> str:
    [image] = (image for image in IMAGES if isinstance(image, NextBrokerImage))
    return content_hash(image.files.list_build_inputs(), _rabbitmq_config(series).to_document(""))


def resolve_image_name(name: str) -> str:
    """Return the name of the image that stands for ``name``. Only the broker's depends on the selected series."""
    return BROKER_BY_SERIES[read_series_choice()] if name == BROKER else name


def _rabbitmq_config(version: str) -> ImageConfig:
    return ImageConfig(
        entrypoint=("rabbitmq-server",),
        user=f"{RABBITMQ_UID}:{RABBITMQ_UID}",
        environment={
            "PATH": f"/opt/rabbitmq/sbin:{SEARCH_PATH}",
            "HOME": "/var/lib/rabbitmq",
            "LANG": "C.UTF-8",
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_VERSION": version,
        },
    )


def _rabbitmq_image(name: str, package: conda.Package) -> DebianImage:
    return DebianImage(
        name=name,
        files=RootFileSystem(
            # Python is for rabbitmqadmin 1. The official image has version 2.
            packages=(*(f"erlang-{part}" for part in _ERLANG), "procps", "python3"),
            account=_RABBITMQ_ACCOUNT,
            finish=" && ".join(_RABBITMQ_LAYOUT),
        ),
        conda_package=package,
        config=_rabbitmq_config(package.version),
    )


def _conda_program_image(name: str, package: conda.Package, program: str) -> DebianImage:
    keep_only_program = f"mv $1{CONDA_PREFIX}/bin/{program} $1/usr/bin && rm -r $1{CONDA_PREFIX}"
    return DebianImage(
        name=name,
        files=RootFileSystem(packages=(), finish=keep_only_program),
        conda_package=package,
        config=ImageConfig(entrypoint=(program,), user="10001:10001"),
    )


IMAGES: tuple[Image, ...] = (
    DebianImage(
        name="python",
        files=RootFileSystem(
            packages=("python3", "ca-certificates"),
            # The public Python images also provide the name `python`.
            finish="ln -s python3 $1/usr/bin/python",
        ),
    ),
    DebianImage(
        name="python-builder", files=RootFileSystem(packages=("python3", "python3-venv", "binutils", "ca-certificates"))
    ),
    DebianImage(
        name=PROJECT_BASE,
        files=RootFileSystem(
            packages=("python3", "python3-venv", "ca-certificates"),
            # As in the public image, python, pip and installed packages are below /usr/local.
            finish="chroot $1 python3 -m venv --system-site-packages /usr/local",
        ),
    ),
    DockerfileImage(name="app", context="app", bases={"BASE": "python", "BUILDER": "python-builder"}),
    *(
        DockerfileImage(
            name=name,
            context="app",
            bases={"BASE": "python", "BUILDER": "python-builder"},
            dockerfile="builtin_model/Dockerfile",
            target=target,
        )
        for name, target in ((MODEL_FOR_COMPOSE, "service"), (MODEL_FOR_NODES, ""))
    ),
    DebianImage(name="debian", files=RootFileSystem(packages=("ca-certificates",))),
    DockerfileImage(name="envoy", context="lab/envoy", bases={"BASE": "debian", "BUILDER": "python-builder"}),
    DebianImage(name="maven", files=RootFileSystem(packages=("maven", "openssl"))),
    DockerfileImage(name="kafka", context="lab/kafka", bases={"BASE": "debian", "BUILDER": "maven"}),
    NextBrokerImage(
        name=NEXT_BROKER,
        files=RootFileSystem(
            packages=(_RABBITMQ_PACKAGE, "procps"),
            account=_RABBITMQ_ACCOUNT,
            finish=" && ".join(_DEBIAN_RABBITMQ_LAYOUT),
        ),
    ),
    _rabbitmq_image(BROKER, RABBITMQ),
    _rabbitmq_image(OLD_BROKER, RABBITMQ_BEFORE),
    DebianImage(
        name="postgres",
        files=RootFileSystem(
            packages=("postgresql-17",),
            # A volume inherits its owner from the mount point, so create that as the official image does.
            finish="chroot $1 install --directory --owner=postgres --group=postgres /var/lib/postgresql/data && "
            + _SLIM_POSTGRES,
        ),
        config=ImageConfig(entrypoint=("postgres",), user="10001:10001", environment=_POSTGRES_ENVIRONMENT),
    ),
    DebianImage(
        name="postgres-cluster",
        files=RootFileSystem(
            packages=("postgresql-17", "barman-cli-cloud", "python3-boto3", "ca-certificates"),
            finish=f"chroot $1 groupmod --non-unique --gid {_CLOUDNATIVE_PG_UID} postgres && "
            f"chroot $1 usermod --uid {_CLOUDNATIVE_PG_UID} postgres && {_SLIM_POSTGRES}",
        ),
        config=ImageConfig(user=f"{_CLOUDNATIVE_PG_UID}:{_CLOUDNATIVE_PG_UID}", environment=_POSTGRES_ENVIRONMENT),
    ),
    DebianImage(
        name="redis",
        files=RootFileSystem(
            packages=("redis-server",),
            # The official image has this folder too.
            finish="chroot $1 install --directory --owner=redis --group=redis /data",
        ),
        config=ImageConfig(entrypoint=("redis-server",), user="10001:10001"),
    ),
    DebianImage(
        name=NGINX,
        files=RootFileSystem(packages=("nginx",)),
        config=ImageConfig(entrypoint=("nginx",), user="10001:10001"),
    ),
    _conda_program_image(S3, SEAWEEDFS, "weed"),
    _conda_program_image(TRAEFIK, TRAEFIK_PACKAGE, "traefik"),
    ProgramImage(name="redis-exporter", path="/redis_exporter", program="redis_exporter"),
    ProgramImage(name="postgres-exporter", path="/bin/postgres_exporter", program="postgres_exporter"),
    DockerfileImage(name="model", context="lab/model", bases={"BASE": "app"}),
    ProgramImage(name="cluster-operator", path="/manager"),
    ProgramImage(name="topology-operator", path="/manager", program="messaging-topology-operator"),
    ProgramImage(name=TOPOLOGY_OPERATOR_NEXT, path="/manager"),
    ProgramImage(name="coredns", path="/coredns"),
    ProgramImage(name="local-path-provisioner", path="/usr/bin/local-path-provisioner"),
    ProgramImage(name="prometheus", path="/bin/prometheus", user="65534:65534"),
    ProgramImage(name=ALERTMANAGER, path="/bin/alertmanager", user="65534:65534"),
    ProgramImage(name="prometheus-operator", path="/bin/operator", user="65534:65534"),
    ProgramImage(name="prometheus-config-reloader", path="/bin/prometheus-config-reloader", user="65534:65534"),
    # The operator looks below /operator for the architectures that it can run PostgreSQL on.
    ProgramImage(name="cloudnative-pg", path="/manager", copies=("/operator/manager_amd64",)),
    ProgramImage(name=CLOUDNATIVE_PG_BEFORE, path="/manager", copies=("/operator/manager_amd64",)),
    ProgramImage(name="keda-operator", path="/keda"),
    ProgramImage(name="keda-metrics-apiserver", path="/keda-adapter"),
    ProgramImage(name="keda-admission-webhooks", path="/keda-admission-webhooks"),
    ProgramImage(name=METRICS_SERVER, path="/metrics-server"),
    ProgramImage(name="pause", path="/pause", user="65535:65535"),
)
"""Every image, slowest build first. A row may build on the rows above it."""

BASES = {"python-builder", "debian", "maven", PROJECT_BASE}
"""Base images, which nodes do not need."""

APPLICATION = ("python", "python-builder", "app", "debian", "envoy", "rabbitmq", "postgres", "redis")
"""The images that the application needs without Kubernetes, including their bases."""

ONLY_FOR_ECO2 = ("python-builder", "app", "debian", "envoy", "postgres", "postgres-exporter", "model")
"""These are skipped for a project that has its own image."""

PROMETHEUS = ("prometheus", "prometheus-operator", "prometheus-config-reloader")
"""Such a project needs these only if it uses Prometheus."""

KAFKA = ("maven", "kafka")
"""These are built only if the event bus is Kafka. The broker and Kafka Connect share one image."""

ON_REQUEST = (
    *(*ONLY_FOR_ECO2, PROJECT_BASE, *PROMETHEUS, ALERTMANAGER, *KAFKA, MODEL_FOR_NODES, OLD_BROKER, NEXT_BROKER, S3),
    *(*CLOUDNATIVE_PG, CLOUDNATIVE_PG_BEFORE, *KEDA, METRICS_SERVER, TOPOLOGY_OPERATOR_NEXT, NGINX, TRAEFIK),
)
"""Each is built only for a stack that needs it (deploy/needs.py)."""


def select_images(names: Iterable[str]) -> list[Image]:
    """Return the images with these names in build order, with the broker of the selected series."""
    wanted = set(map(resolve_image_name, names))
    return [image for image in IMAGES if image.name in wanted]


def _tag_prefix(image: Image) -> str:
    if isinstance(image, NextBrokerImage):
        return f"{find_next_series()}-"
    return f"{image.conda_package.version}-" if isinstance(image, DebianImage) and image.conda_package else ""


class ImageBuilder:
    """Builds images in the background. A caller waits only for the image that it needs."""

    def __init__(self, cache: Cache, root: Path, tools: ToolBuilder, images: Sequence[Image] = IMAGES) -> None:
        self._cache = cache
        self._root = root
        self._tools = tools
        self._images = images
        self._buildah = Buildah(cache.root / "buildah")
        self._buildah_lock = threading.Lock()
        self._minimal_key = content_hash(MINIMAL_RECIPE)
        self._minimal_lock = threading.Lock()
        self._slots = threading.Semaphore(_PARALLEL_BUILDS)
        self._keys: dict[str, str] = {}
        for image in images:
            self._keys[image.name] = self._cache_key(image)
        self._pool = ThreadPoolExecutor(len(images), thread_name_prefix="images")
        self._futures: dict[str, Future[Path]] = {}

    def __contains__(self, name: str) -> bool:
        return resolve_image_name(name) in self._keys

    @property
    def is_complete(self) -> bool:
        """Whether all images are cached."""
        return all(self._cache.entry_path(f"images/{name}", key).is_dir() for name, key in self._keys.items())

    def start(self) -> None:
        """Start building the missing images."""
        for image in self._images:
            self._futures[image.name] = self._pool.submit(self._ensure_image, image)

    def reference(self, name: str) -> str:
        """Return the full image name that pods use."""
        [image] = (image for image in self._images if image.name == resolve_image_name(name))
        return f"localhost/eco2/{image.name}:{_tag_prefix(image)}{self._keys[image.name][:12]}"

    def wait_for_archive(self, name: str) -> Path:
        """Wait until the image is built, and return its archive."""
        return self._futures[resolve_image_name(name)].result()

    def node_archives(self) -> dict[str, Path]:
        """Wait for all builds, and return the archive of each image that pods use, by reference."""
        collect_results(self._futures.values())
        return {
            self.reference(image.name): self.wait_for_archive(image.name)
            for image in self._images
            if image.name not in BASES
        }

    def prune_old_builds(self, *, other_lock: str) -> None:
        """Remove all but the most recent builds, unless a build that may be using them holds ``other_lock``."""
        with suppress(BlockingIOError), self._cache.hold_build_lock(other_lock, wait=False):
            for image in self._images:
                self._cache.prune_entries(f"images/{image.name}", [self._keys[image.name]], _KEPT_BUILDS - 1)
            self._cache.prune_entries("debian", [self._minimal_key], 0)
            self._buildah.prune_images({self.reference(image.name) for image in self._images})

    def close(self) -> None:
        """Cancel the builds that have not started."""
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _cache_key(self, image: Image) -> str:
        match image:
            case DebianImage():
                pins = [image.conda_package.sha256] if image.conda_package else []
                return content_hash(image.files.list_build_inputs(), image.config.to_document(""), *pins)
            case NextBrokerImage():
                return _hash_next_broker(find_next_series())
            case ProgramImage():
                paths = (image.path, *image.copies)
                return content_hash(self._tools.keys[image.source], image.source, *paths, image.config.to_document(""))
            case DockerfileImage():
                return content_hash(self._root / image.context, *(self._keys[base] for base in image.bases.values()))

    def _ensure_image(self, image: Image) -> Path:
        def build_cache_entry(directory: Path) -> None:
            self._wait_for_inputs(image)
            with self._slots:
                started = time.monotonic()
                self._build_image(image, directory)
                say(f"  image {image.name} built in {time.monotonic() - started:.0f} s")

        return self._cache.ensure(f"images/{image.name}", self._keys[image.name], build_cache_entry) / "image.tar"

    def _wait_for_inputs(self, image: Image) -> None:
        match image:
            case ProgramImage():
                self._tools.programs[image.source]
            case DockerfileImage():
                for base in image.bases.values():
                    self.wait_for_archive(base)

    def _build_image(self, image: Image, directory: Path) -> None:
        name = self.reference(image.name)
        archive = directory / "image.tar"
        layer = directory / _LAYER
        match image:
            case DockerfileImage():
                context = self._root / image.context
                options = [f"--file={context / image.dockerfile}", f"--target={image.target}"]
                options += [f"--build-arg={argument}={self.reference(base)}" for argument, base in image.bases.items()]
                with self._buildah_lock:
                    for base in image.bases.values():
                        self._buildah.load_image(self.reference(base), self.wait_for_archive(base))
                    self._buildah.build_image(context, *options, name=name, scratch=directory)
                    self._buildah.save_image(name, archive, name)
                return
            case DebianImage():
                added = conda.ensure_installed(self._cache, image.conda_package) if image.conda_package else None
                image.files.build_tar(layer, self._ensure_minimal_debian(), added)
                config = image.config
            case NextBrokerImage():
                config = _rabbitmq_config(find_testing_version(_RABBITMQ_PACKAGE, [find_next_series()]))
                with self._cache.temporary_directory() as scratch:
                    build_minimal(scratch / _LAYER, suite=TESTING_SUITE)
                    image.files.build_tar(layer, scratch / _LAYER)
            case ProgramImage():
                write_layer(dict.fromkeys((image.path, *image.copies), self._tools.programs[image.source]), layer)
                config = image.config
        write_archive(layer, config, name, archive)
        layer.unlink()

    def _ensure_minimal_debian(self) -> Path:
        with self._minimal_lock:
            entry = self._cache.ensure("debian", self._minimal_key, lambda directory: build_minimal(directory / _LAYER))
            return entry / _LAYER
