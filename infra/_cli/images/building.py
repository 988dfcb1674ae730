"""Builds the images of a stack's own code with the user's Docker or Podman, and pushes them."""

import platform
import re
import shlex
import shutil
import subprocess
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from lab.console import say
from lab.errors import LabError
from lab.layout import Checkout

from ..stack import Stack
from ..subprocesses import ProgramError, call
from . import sources
from .registry import Denied, Image, NotFound, NotLoggedIn, Reference, RegistryError, host_in, login_command, look_up

UNBUILT = f"localhost/not-built-yet:0@sha256:{'0' * 64}"
"""Stands for an image while the stack makes its registry: the program does not run without the name of one."""

_APP_REPOSITORY = "eco2-app"
_OWN_TAG = re.compile(r"(?:app|model)-([0-9a-f]{12})(?:-[a-z0-9]+)+")
USUAL_PROCESSOR = "amd64"
_MACHINES = {"x86_64": "amd64", "aarch64": "arm64"}
_ENGINE_SECONDS = 30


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
        return f"build {self.source.dockerfile} for {' and '.join(self.processors)}, and push it as {self.reference}"

    def run(self) -> str:
        """Returns NAME:TAG@DIGEST. Builds nothing if the registry has the tag. Raises ``LabError``."""
        if image := self._pushed():
            say(f"The registry has {self.reference} already.")
        else:
            self._build_and_push(_engine())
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

    def _build_and_push(self, engine: str) -> None:
        if engine == "podman" and len(self.processors) > 1:
            # Podman would add to the list that an earlier attempt has left.
            with suppress(ProgramError):
                call(engine, "manifest", "rm", self.reference)
        for command, advice in self.steps(engine):
            say(f"$ {shlex.join([engine, *command])}")
            # Its progress goes straight to the terminal.
            code = subprocess.call([shutil.which(engine) or engine, *command], stdin=subprocess.DEVNULL)
            if code != 0:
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


def needs_registry(stack: Stack, rebuild: bool = False) -> bool:
    """There is something to build, and only the user can say where it goes."""
    return not awaits_registry(stack) and not all(_repository(stack, one, "") for one in _wanted(stack, rebuild))


def has_work(stack: Stack, registry: str, rebuild: bool) -> bool:
    """Whether this run of setup has an image to build."""
    return bool(_wanted(stack, rebuild)) and (bool(registry) or not awaits_registry(stack))


def plan(stack: Stack, processors: Collection[str], registry: str = "", rebuild: bool = False) -> list[Build]:
    """The missing images, or with ``rebuild`` all own ones. It asks no registry and no engine. Raises ``LabError``."""
    builds, built_for = [], tuple(sorted(set(processors))) or (USUAL_PROCESSOR,)
    for source in _wanted(stack, rebuild):
        if repository := _repository(stack, source, registry):
            reference = f"{repository}:{source.tag(built_for)}"
            Reference.parse(reference)
            builds.append(Build(source, reference, built_for))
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
        "such as ghcr.io/NAME, docker.io/NAME or localhost:5000."
    )


def engine_name() -> str:
    """For a command that the user is to run."""
    return "podman" if shutil.which("podman") and not shutil.which("docker") else "docker"


def _wanted(stack: Stack, rebuild: bool) -> list[Source]:
    unset = missing(stack)
    return [source for source in own_sources(stack) if rebuild or source.key in unset]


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
    return Reference.parse(image) if image != UNBUILT and host_in(image) else None


def _ecr_repository(stack: Stack) -> str:
    """From the resource: an update with --target need not write the stack's outputs."""
    made = (one for one in stack.resources if "eco2:registry:Registry$aws:ecr/repository:" in one.get("urn", ""))
    return next((str((one.get("outputs") or {}).get("repositoryUrl", "")) for one in made), "")


def _engine() -> str:
    """The first one that answers. Raises ``LabError``."""
    silences = []
    for engine in ("docker", "podman"):
        try:
            if engine == "docker" and "podman" in call(engine, "--version", seconds=_ENGINE_SECONDS).lower():
                continue
            call(engine, "info", seconds=_ENGINE_SECONDS)
        except ProgramError as error:
            silences.append(str(error).rstrip("."))
        else:
            return engine
    raise LabError(
        f"Neither Docker nor Podman answers ({'; '.join(silences)}). Start one of them, or build the image elsewhere "
        "and name it with --image SETTING=NAME:TAG."
    )
