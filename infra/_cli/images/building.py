"""Builds the images of a stack's own code with the user's Docker or Podman, and pushes or loads them."""

import platform
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from lab.console import say
from lab.errors import LabError
from lab.layout import Checkout

from ...config.cluster import REQUIRED
from ..kubectl import Cluster
from ..stack import Stack
from ..subprocesses import ProgramError, call, show
from . import sources
from .engines import engine_name, running_engine
from .local import LocalCluster, recognise
from .registry import Denied, Image, NotFound, NotLoggedIn, Reference, RegistryError, host_in, login_command, look_up

UNBUILT = f"localhost/not-built-yet:0@sha256:{'0' * 64}"
"""Stands for an image while the stack makes its registry: the program does not run without the name of one."""

_APP_REPOSITORY = "eco2-app"
_OWN_TAG = re.compile(r"(?:app|model)-([0-9a-f]{12})(?:-[a-z0-9]+)+")
_LOADED_HOST = "localhost"
"""Loaded images are named with this host, so that a node which lacks one never asks Docker Hub for it."""
USUAL_PROCESSOR = "amd64"
_MACHINES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Source:
    """What an image is built from."""

    key: str
    """The setting that names the image, with its namespace."""
    context: Path
    dockerfile: Path
    repository: str = _APP_REPOSITORY
    kind: str = "app"
    """What its tags begin with."""

    def tag(self, processors: Collection[str]) -> str:
        return "-".join([self.kind, sources.checksum(self.context, self.dockerfile), *sorted(processors)])

    def has_changed_since(self, tag: str) -> bool:
        """False for a tag that somebody else has given."""
        found = _OWN_TAG.fullmatch(tag)
        return found is not None and found[1] != sources.checksum(self.context, self.dockerfile)


@dataclass(frozen=True)
class Build:
    source: Source
    reference: str
    """NAME:TAG. The tag follows from the files and the processors."""
    processors: tuple[str, ...]

    @property
    def key(self) -> str:
        return self.source.key

    def __str__(self) -> str:
        return f"{self._what}, push it as {self.reference}, and write its digest into {self.key}"

    @property
    def _what(self) -> str:
        return f"build {self.source.dockerfile} for {' and '.join(self.processors)}"

    def is_done(self, image: str) -> bool:
        """Whether ``image`` is what this build would make, and the nodes can still get it."""
        try:
            return image.startswith(f"{self.reference}@") and bool(look_up(Reference.parse(image)))
        except RegistryError:
            return False

    def run(self) -> str:
        """Returns NAME:TAG@DIGEST. Builds nothing if the registry has the tag. Raises ``LabError``."""
        if image := self._pushed():
            say(f"The registry has {self.reference} already.")
        else:
            self._run_steps(running_engine())
            image = look_up(Reference.parse(self.reference))
        if lacking := sorted(set(self.processors) - image.processors):
            raise LabError(
                f"{self.reference} does not run on {' and '.join(lacking)}. Its Dockerfile has to begin with an image "
                "for that processor. Mend that, and delete this tag in the registry."
            )
        return f"{self.reference}@{image.digest}"

    def _pushed(self) -> Image | None:
        """Fails before a build of minutes where its result could not be pushed."""
        reference = Reference.parse(self.reference)
        try:
            return look_up(reference)
        except NotLoggedIn as error:
            raise LabError(f"{error} Run: {login_command(reference.host, engine_name())}") from None
        except (NotFound, Denied):
            return None
        except RegistryError as error:
            raise LabError(f"{self.reference} cannot be pushed. {error}") from None

    def _run_steps(self, engine: str) -> None:
        if engine == "podman" and len(self.processors) > 1:
            # Podman would add to the list that an earlier attempt has left.
            with suppress(ProgramError):
                call(engine, "manifest", "rm", self.reference)
        for command, advice in self.steps(engine):
            if not show(engine, *command):
                raise LabError(f"{engine} has failed for {self.reference}, as it says above. {advice}".strip())

    def steps(self, engine: str) -> Iterator[tuple[list[str], str]]:
        """The engine's arguments for each step, and what may help if it fails."""
        image, reference, is_mixed = self.reference, Reference.parse(self.reference), len(self.processors) > 1
        platforms = ",".join(f"linux/{processor}" for processor in self.processors)
        what = [f"--platform={platforms}", f"--file={self.source.dockerfile}", str(self.source.context)]
        machine = platform.machine().lower()
        foreign = " and ".join(one for one in self.processors if one != _MACHINES.get(machine, machine))
        to_build = f"A build for {foreign} on this machine needs QEMU's emulation (binfmt_misc)." if foreign else ""
        to_push = (
            f"The repository {reference.name} has to exist, unless its registry makes it, and your login has to be "
            f"allowed to push: {login_command(reference.host, engine)}"
        )
        if engine == "docker" and is_mixed:
            builder = (
                "For several processors, Docker needs the containerd image store, or `docker buildx create --use`."
            )
            yield ["buildx", "build", "--push", f"--tag={image}", *what], f"{builder} {to_build} {to_push}"
            return
        # Podman's cache tells processors apart only by the image that a stage begins with.
        if engine == "podman" and re.search(rb"(?im)^\s*FROM\s.*\bscratch\b", self.source.dockerfile.read_bytes()):
            what.insert(0, "--no-cache")
        # Docker takes plain HTTP from localhost by itself.
        plain = ["--tls-verify=false"] if engine == "podman" and reference.is_local else []
        yield ["build", f"--manifest={image}" if is_mixed else f"--tag={image}", *what], to_build
        if is_mixed:
            yield ["manifest", "push", "--all", *plain, image, f"docker://{image}"], to_push
        else:
            yield ["push", *plain, image], to_push


@dataclass(frozen=True)
class LocalBuild(Build):
    """A build whose image is loaded into the nodes of a local cluster."""

    cluster: LocalCluster

    def __str__(self) -> str:
        return f"{self._what}, load it into {self.cluster} as {self.reference}, and write that name into {self.key}"

    def is_done(self, image: str) -> bool:
        return image == self.reference and self.cluster.has(image)

    def run(self) -> str:
        """Returns NAME:TAG, because a loaded image has no registry digest. Raises ``LabError``."""
        if self.cluster.has(self.reference):
            say(f"The nodes have {self.reference} already.")
        else:
            self._run_steps(self.cluster.engine())
            self.cluster.load(self.reference)
        return self.reference

    def steps(self, engine: str) -> Iterator[tuple[list[str], str]]:
        return ((words, advice) for words, advice in super().steps(engine) if words[0] == "build")


def own_sources(stack: Stack) -> list[Source]:
    """Of the images that nobody publishes: Eco²'s app and model, and that of the project's Dockerfile."""
    app, found = Checkout.here().root / "app", []
    if stack.is_eco2 or stack.names("AppService"):
        found.append(Source("eco2:appImage", app, app / "Dockerfile"))
    if stack.is_eco2 and stack.get("model") == "builtin":
        found.append(Source("eco2:modelImage", app, app / "builtin_model" / "Dockerfile", kind="model"))
    if stack.image_key:
        name = re.sub(r"[^a-z0-9]+", "-", stack.image_key.partition(":")[0].lower()).strip("-") or "app"
        found.append(Source(stack.image_key, stack.folder, stack.folder / "Dockerfile", name))
    return found


def missing(stack: Stack) -> list[str]:
    """The keys of those of them that the stack does not name yet."""
    return [one.key for one in own_sources(stack) if not stack.has(one.key) or stack.get(one.key) == UNBUILT]


def awaits_registry(stack: Stack) -> bool:
    """The stack makes a repository on AWS, and has not done so yet."""
    return stack.is_eco2 and stack.has("awsClusterName") and stack.has("awsRepository") and not _ecr_repository(stack)


def is_loaded(image: str) -> bool:
    """Whether this is the name of an image that setup has loaded into a local cluster."""
    return image.startswith(f"{_LOADED_HOST}/") and _OWN_TAG.fullmatch(image.partition(":")[2]) is not None


def loadable(stack: Stack, cluster: Cluster, processors: Collection[str]) -> LocalCluster | None:
    """Returns a local cluster if the stack can run loaded images, which have no digest and one architecture."""
    return recognise(cluster) if stack.get("imageDigests") != REQUIRED and len(processors) == 1 else None


def needs_registry(stack: Stack, rebuild: bool = False, local: LocalCluster | None = None) -> list[str]:
    """Returns the keys of the images that must be built, and for which only the user can name a registry."""
    if local or awaits_registry(stack):
        return []
    return [one.key for one in _wanted(stack, rebuild, local) if not _repository(stack, one, "")]


def has_work(stack: Stack, registry: str, rebuild: bool, local: LocalCluster | None) -> bool:
    """Whether this run of setup has an image to build."""
    return bool(_wanted(stack, rebuild, local)) and (bool(registry) or not awaits_registry(stack))


def plan(
    stack: Stack,
    processors: Collection[str],
    registry: str = "",
    rebuild: bool = False,
    local: LocalCluster | None = None,
) -> list[Build]:
    """Returns builds for the missing images, or with ``rebuild`` for all own ones. Raises ``LabError``.

    An image is loaded into the ``local`` cluster unless the user or the stack names a registry for it.
    """
    builds, built_for = list[Build](), tuple(sorted(set(processors))) or (USUAL_PROCESSOR,)
    for source in _wanted(stack, rebuild, local):
        if repository := _repository(stack, source, registry):
            reference = f"{repository}:{source.tag(built_for)}"
            Reference.parse(reference)
            builds.append(Build(source, reference, built_for))
        elif local:
            reference = f"{_LOADED_HOST}/{source.repository}:{source.tag(built_for)}"
            builds.append(LocalBuild(source, reference, built_for, local))
        elif not awaits_registry(stack):
            raise LabError(f"{source.key} has to be built. Say where to push it: --registry HOST/PATH")
    return builds


def check_registry(registry: str) -> str:
    """What the names of images may begin with. Raises ``LabError``."""
    prefix = registry.strip().rstrip("/")
    with suppress(LabError):
        if host_in(f"{prefix}/") and Reference.parse(f"{prefix}/{_APP_REPOSITORY}"):
            return prefix
    raise LabError(
        f"{registry!r} is no registry. Give its host and your path there, in lower case and without https:// or a tag, "
        "such as ghcr.io/NAME, docker.io/NAME or localhost:5001."
    )


def _wanted(stack: Stack, rebuild: bool, local: LocalCluster | None) -> list[Source]:
    """A loaded image is wanted again if the cluster lacks it, for example because it has been recreated."""

    def is_lost(image: str) -> bool:
        return is_loaded(image) and not (local and local.has(image))

    unset = missing(stack)
    return [one for one in own_sources(stack) if rebuild or one.key in unset or is_lost(stack.get(one.key))]


def _repository(stack: Stack, source: Source, registry: str) -> str:
    """The one that the user names, that the image is in, that the stack has made, or that its twin was pushed to."""
    if registry:
        return f"{check_registry(registry).removesuffix(f'/{source.repository}')}/{source.repository}"
    if present := _present(stack, source):
        return present.name
    twins = (_present(stack, one) for one in own_sources(stack) if one.repository == source.repository)
    return _ecr_repository(stack) or next((one.name for one in twins if one and _OWN_TAG.fullmatch(one.tag)), "")


def _present(stack: Stack, source: Source) -> Reference | None:
    """A name without a host may be that of an image which was loaded into the nodes: it does not go to Docker Hub."""
    image = stack.get(source.key)
    return Reference.parse(image) if image != UNBUILT and host_in(image) and not is_loaded(image) else None


def _ecr_repository(stack: Stack) -> str:
    """From the resource: an update with --target need not write the stack's outputs."""
    made = (one for one in stack.resources if "eco2:registry:Registry$aws:ecr/repository:" in one.get("urn", ""))
    return next((str((one.get("outputs") or {}).get("repositoryUrl", "")) for one in made), "")
