"""The lab's container images: one row each, named by their content, built when they are not in the cache."""

import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from lab.archives import SEARCH_PATH, ImageConfig, write_archive, write_layer
from lab.cache import Cache, content_hash
from lab.console import say
from lab.debian import MINIMAL_RECIPE, Account, RootFileSystem, build_minimal
from lab.dockerfiles import Buildah
from lab.parallel import results
from lab.tools import ToolBuilder

RABBITMQ_UID = 999
"""The user that the cluster operator runs brokers as."""

_REGISTRY_FIRST = """
[File] = filelib:wildcard("/usr/lib/rabbitmq/lib/*/plugins/rabbit-*/ebin/rabbit.beam"),
{ok, _, Chunks} = beam_lib:all_chunks(File),
Attributes = binary_to_term(proplists:get_value("Attr", Chunks)),
[Late] = [Step || Step = {rabbit_boot_step, [{rabbit_registry, _}]} <- Attributes],
{_, [{_, [Description, Start | _]}]} = Late,
Early = {rabbit_boot_step, [{rabbit_registry, [Description, Start, {requires, pre_boot}, {enables, database}]}]},
Changed = term_to_binary([Early | lists:delete(Late, Attributes)]),
{ok, Module} = beam_lib:build_module(lists:keyreplace("Attr", 1, Chunks, {"Attr", Changed})),
ok = file:write_file(File, Module), halt().
"""
"""Erlang that gives RabbitMQ 4.0.5 a mend of 4.0.7, which Debian does not have: a broker that was killed while somebody
listened to a fanout exchange failed at its next start, and came back with the second one only (rabbitmq-server#13352).
"""

POSTGRES_PROGRAMS = "/usr/lib/postgresql/17/bin"

MODEL_FOR_COMPOSE = "builtin-model"
MODEL_FOR_NODES = "builtin-model-with-weights"
"""Each is built only where the built-in model runs."""

_KEPT_BUILDS = 3
_PARALLEL_BUILDS = 2
_LAYER = "layer.tar"


@dataclass(frozen=True, kw_only=True)
class DebianImage:
    """A program from Debian's packages."""

    name: str
    files: RootFileSystem
    config: ImageConfig = field(default_factory=ImageConfig)


@dataclass(frozen=True, kw_only=True)
class ProgramImage:
    """Nothing but one of the lab's programs, which is run at ``path``."""

    name: str
    path: str
    user: str = "1000:1000"
    program: str = ""
    """Its name among the programs, if that is another one than the image's."""

    @property
    def source(self) -> str:
        """The program's name."""
        return self.program or self.name

    @property
    def config(self) -> ImageConfig:
        """How it runs."""
        return ImageConfig(entrypoint=(self.path,), user=self.user)


@dataclass(frozen=True, kw_only=True)
class DockerfileImage:
    """A folder with a Dockerfile (path from the checkout's root)."""

    name: str
    context: str
    bases: Mapping[str, str]
    """Other images of this table that it is built on, by the Dockerfile's arguments."""
    dockerfile: str = "Dockerfile"
    target: str = ""
    """The stage that is the image, if that is not the last one."""


Image = DebianImage | ProgramImage | DockerfileImage

IMAGES: tuple[Image, ...] = (
    DebianImage(
        name="python",
        files=RootFileSystem(
            packages=("python3", "ca-certificates"),
            # As in the public Python images: the plain name.
            finish="ln -s python3 $1/usr/bin/python",
        ),
    ),
    DebianImage(
        name="python-builder", files=RootFileSystem(packages=("python3", "python3-venv", "binutils", "ca-certificates"))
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
    DebianImage(
        name="rabbitmq",
        files=RootFileSystem(
            packages=("rabbitmq-server",),
            account=Account(name="rabbitmq", number=RABBITMQ_UID, home="/var/lib/rabbitmq"),
            # The package's own settings would override what the operator mounts.
            finish="rm -f $1/etc/rabbitmq/rabbitmq-env.conf && "
            "chroot $1 chown -R rabbitmq:rabbitmq /etc/rabbitmq /var/lib/rabbitmq /var/log/rabbitmq && "
            f"chroot $1 erl -noshell -eval '{_REGISTRY_FIRST}'",
        ),
        config=ImageConfig(
            entrypoint=("rabbitmq-server",),
            user=f"{RABBITMQ_UID}:{RABBITMQ_UID}",
            environment={
                # The scripts in /usr/sbin drop privileges with a tool that needs root; these do not.
                "PATH": "/usr/lib/rabbitmq/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                "HOME": "/var/lib/rabbitmq",
                "LANG": "C.UTF-8",
                "RABBITMQ_LOGS": "-",
            },
        ),
    ),
    DebianImage(
        name="postgres",
        files=RootFileSystem(
            packages=("postgresql-17",),
            # A volume has its owner from the folder that it is mounted on: here as in the official image. The package
            # makes a database of its own when it is installed. Half of it is a compiler of queries.
            finish="chroot $1 install --directory --owner=postgres --group=postgres /var/lib/postgresql/data && "
            "cd $1 && rm -rf var/lib/postgresql/17 etc/postgresql/17 usr/lib/postgresql/17/lib/llvmjit.so "
            "usr/lib/postgresql/17/lib/bitcode usr/lib/*/libLLVM* usr/lib/*/libz3*",
        ),
        config=ImageConfig(
            entrypoint=("postgres",),
            user="10001:10001",
            environment={"PATH": f"{SEARCH_PATH}:{POSTGRES_PROGRAMS}", "LANG": "C.UTF-8"},
        ),
    ),
    DebianImage(
        name="redis",
        files=RootFileSystem(
            packages=("redis-server",),
            # As in the official image.
            finish="chroot $1 install --directory --owner=redis --group=redis /data",
        ),
        config=ImageConfig(entrypoint=("redis-server",), user="10001:10001"),
    ),
    DebianImage(
        name="prometheus",
        files=RootFileSystem(packages=("prometheus",)),
        config=ImageConfig(entrypoint=("prometheus",), user="10001:10001"),
    ),
    *(
        DebianImage(
            name=f"{store}-exporter",
            files=RootFileSystem(packages=(f"prometheus-{store}-exporter",)),
            config=ImageConfig(entrypoint=(f"prometheus-{store}-exporter",), user="10001:10001"),
        )
        for store in ("redis", "postgres")
    ),
    DockerfileImage(name="model", context="lab/model", bases={"BASE": "app"}),
    ProgramImage(name="cluster-operator", path="/manager"),
    ProgramImage(name="topology-operator", path="/manager", program="messaging-topology-operator"),
    ProgramImage(name="coredns", path="/coredns"),
    ProgramImage(name="local-path-provisioner", path="/usr/bin/local-path-provisioner"),
    ProgramImage(name="prometheus-operator", path="/bin/operator", user="65534:65534"),
    ProgramImage(name="prometheus-config-reloader", path="/bin/prometheus-config-reloader", user="65534:65534"),
    ProgramImage(name="pause", path="/pause", user="65535:65535"),
)
"""Every image, slowest build first. A row may build on the rows above it."""

BASES = {"python-builder", "debian", "maven"}
"""Images that only others are built on; nodes do not get them."""

APPLICATION = ("python", "python-builder", "app", "debian", "envoy", "rabbitmq", "postgres", "redis")
"""What the application runs on without Kubernetes, with what that is built on."""

KAFKA = ("maven", "kafka")
"""Built only where events go by Kafka. The broker and Kafka Connect are one image."""


class ImageBuilder:
    """Builds images in the background; whoever needs one waits for that one only."""

    def __init__(self, cache: Cache, root: Path, tools: ToolBuilder, images: Sequence[Image] = IMAGES) -> None:
        self._cache, self._root, self._tools, self._images = cache, root, tools, images
        self._buildah = Buildah(cache.root / "buildah")
        self._buildah_lock = threading.Lock()
        self._minimal_key, self._minimal_lock = content_hash(MINIMAL_RECIPE), threading.Lock()
        self._slots = threading.Semaphore(_PARALLEL_BUILDS)
        self._keys: dict[str, str] = {}
        for image in images:
            self._keys[image.name] = self._key(image)
        self._pool = ThreadPoolExecutor(len(images), thread_name_prefix="images")
        self._futures: dict[str, Future[Path]] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._keys

    @property
    def is_complete(self) -> bool:
        """Nothing has to be built."""
        return all(self._cache.entry(f"images/{name}", key).is_dir() for name, key in self._keys.items())

    def start(self) -> None:
        """Begin to build what is missing."""
        for image in self._images:
            self._futures[image.name] = self._pool.submit(self._ensure, image)

    def reference(self, name: str) -> str:
        """The full name that pods use."""
        return f"localhost/eco2/{name}:{self._keys[name][:12]}"

    def archive(self, name: str) -> Path:
        """The image's archive, once it is built."""
        return self._futures[name].result()

    def for_nodes(self) -> dict[str, Path]:
        """Reference and archive of every image that pods use, once all are built."""
        results(self._futures.values())
        return {self.reference(one.name): self.archive(one.name) for one in self._images if one.name not in BASES}

    def prune(self) -> None:
        """Forget builds that the last few changes have replaced."""
        for image in self._images:
            self._cache.prune(f"images/{image.name}", [self._keys[image.name]], _KEPT_BUILDS - 1)
        self._cache.prune("debian", [self._minimal_key], 0)
        self._buildah.prune({self.reference(image.name) for image in self._images})

    def close(self) -> None:
        """Drop what has not begun yet."""
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _key(self, image: Image) -> str:
        match image:
            case DebianImage():
                return content_hash(image.files.recipe(), image.config.document(""))
            case ProgramImage():
                return content_hash(self._tools.keys[image.source], image.source, image.path, image.config.document(""))
            case DockerfileImage():
                return content_hash(self._root / image.context, *(self._keys[base] for base in image.bases.values()))

    def _ensure(self, image: Image) -> Path:
        def build(directory: Path) -> None:
            self._await_parts(image)
            with self._slots:
                begun = time.monotonic()
                self._build(image, directory)
                say(f"  image {image.name} built in {time.monotonic() - begun:.0f} s")

        return self._cache.ensure(f"images/{image.name}", self._keys[image.name], build) / "image.tar"

    def _await_parts(self, image: Image) -> None:
        match image:
            case ProgramImage():
                self._tools.programs[image.source]
            case DockerfileImage():
                for base in image.bases.values():
                    self.archive(base)

    def _build(self, image: Image, directory: Path) -> None:
        name, archive, layer = self.reference(image.name), directory / "image.tar", directory / _LAYER
        match image:
            case DockerfileImage():
                bases = {argument: (self.reference(base), self.archive(base)) for argument, base in image.bases.items()}
                context = self._root / image.context
                options = (f"--file={context / image.dockerfile}", f"--target={image.target}")
                with self._buildah_lock:
                    self._buildah.build(context, *options, bases=bases, name=name, directory=directory)
                return
            case DebianImage():
                image.files.build(layer, self._minimal_debian())
            case ProgramImage():
                write_layer({image.path: self._tools.programs[image.source]}, layer)
        write_archive(layer, image.config, name, archive)
        layer.unlink()

    def _minimal_debian(self) -> Path:
        with self._minimal_lock:
            made = self._cache.ensure("debian", self._minimal_key, lambda directory: build_minimal(directory / _LAYER))
            return made / _LAYER
