"""The lab's programs, built from Go modules at pinned versions and kept by content.

``lab/tools`` is one Go module, so that all programs are made of the same libraries, each of which is compiled once. Its
``tool`` lines name the packages to build, folders of its own among them; go.mod and go.sum pin every source. What a
program is made of and the lab has no use for has a stub in its place below ``stubs``, by its path: ``stub.go`` stands
for a whole package, any other file for the one of its name.

Programs that only some stacks need, and that need other libraries, have modules in ``lab/optional-tools``.
"""

import functools
import os
import re
import shutil
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab.builder.cache import Cache, content_hash
from lab.commands import CommandError, run
from lab.console import say
from lab.errors import LabError
from lab.layout import TOPOLOGY_OPERATOR_NEXT

_PROGRAMS: Mapping[str, Sequence[str]] = {
    "kubernetes": (
        "containerd",
        "containerd-shim-runc-v2",
        "coredns",
        "ctr",
        "etcd",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-proxy",
        "kube-scheduler",
        "kubectl",
        "kubelet",
        "pause",
    ),
    "operators": (
        "cluster-operator",
        "local-path-provisioner",
        "messaging-topology-operator",
        "prometheus-config-reloader",
        "prometheus-operator",
    ),
    "pulumi": ("pulumi", "pulumi-resource-kubernetes"),
}
"""The lab's own, by the programs that are needed together, in build order: Pulumi is built while the nodes start."""

CLOUDNATIVE_PG = "cloudnative-pg"
KEDA = "keda"
METRICS_SERVER = "metrics-server"
OPTIONAL = (CLOUDNATIVE_PG, KEDA, METRICS_SERVER, TOPOLOGY_OPERATOR_NEXT)
"""Tools that are built on request, each from the module of its name."""

ENVIRONMENT = {"CGO_ENABLED": "0", "GOFLAGS": "-trimpath -buildvcs=false", "GOWORK": "off"}
"""Without cgo from the start: the same binaries must run in an empty image. GOFLAGS replaces the user's own, so that
module files are never rewritten and equal sources give equal binaries."""

_COMPILER = {"GOGC": "off", "GOMEMLIMIT": "2GiB", "GOMAXPROCS": "1"}
"""No garbage collection below this memory, and no threads within a compiler, of which as many run as there are cores: a
fifth less CPU. It changes no binary, so it is not part of a build's key."""

_BUILD = ("go", "build", f"-p={os.cpu_count()}", "-gcflags=all=-dwarf=false", "-tags=nri_no_wasm", "-v")
"""Debug data is left out by the linker anyway: a tenth less CPU when compilers do not write any. The tag leaves a
virtual machine out of containerd, for plugins that the lab does not have."""

_PROGRESS_SECONDS = 30
_KEPT_BUILDS = 2
_RENAMED = {
    "go.etcd.io/etcd/server/v3": "etcd",
    "github.com/prometheus-operator/prometheus-operator/cmd/operator": "prometheus-operator",
    "github.com/cloudnative-pg/cloudnative-pg/cmd/manager": "cloudnative-pg",
    "github.com/kedacore/keda/v2/cmd/adapter": "keda-metrics-apiserver",
    "github.com/kedacore/keda/v2/cmd/operator": "keda-operator",
    "github.com/kedacore/keda/v2/cmd/webhooks": "keda-admission-webhooks",
    "github.com/rabbitmq/messaging-topology-operator/cmd": TOPOLOGY_OPERATOR_NEXT,
}
"""Packages are built into programs called like their last folder, which says little of some."""

_VERSION_VARIABLES = {
    "k8s.io/kubernetes": "k8s.io/component-base/version.gitVersion",
    "github.com/pulumi/pulumi/pkg/v3": "github.com/pulumi/pulumi/sdk/v3/go/common/version.Version",
    "github.com/kedacore/keda/v2": "github.com/kedacore/keda/v2/version.Version",
}
"""Programs that learn their version from the linker, by module."""


@dataclass(frozen=True)
class Tool:
    """Programs of one Go module that are built together."""

    name: str
    folder: Path
    wanted: Sequence[str] = ()
    """Those of the module's programs that are built. Without any, all are."""

    @property
    def programs(self) -> Sequence[str]:
        """The names of the programs."""
        return self.wanted or [program_of(path) for path in self._tool_lines()]

    def packages(self) -> list[str]:
        """Import paths to build."""
        return [path for path in self._tool_lines() if program_of(path) in self.programs]

    def _tool_lines(self) -> list[str]:
        return tool_lines((self.folder / "go.mod").read_text())

    def linker_flags(self) -> str:
        """What ``go build -ldflags`` gets: no debug data, and the version where the program asks for it."""
        flags = ["-s", "-w"]
        for module, variable in _VERSION_VARIABLES.items():
            if version := required_version((self.folder / "go.mod").read_text(), module):
                flags += ["-X", f"{variable}={version}"]
                if module == "k8s.io/kubernetes":
                    major, minor, _ = version.removeprefix("v").split(".", 2)
                    package = variable.rpartition(".")[0]
                    flags += ["-X", f"{package}.gitMajor={major}", "-X", f"{package}.gitMinor={minor}"]
        return " ".join(flags)

    def key(self, go_version: str) -> str:
        """A hash of everything that the binaries are made from."""
        settings = repr((list(self.programs), self.linker_flags(), sorted(ENVIRONMENT.items())))
        return content_hash(self.folder, settings, go_version)

    @property
    def entry(self) -> str:
        """Its name in the cache."""
        return f"{self.name}-{self.key(_go_version())[:24]}"

    def is_built(self, cache: Cache) -> bool:
        return cache.entry("tools", self.entry).is_dir()

    def build(self, directory: Path) -> None:
        """Put the tool's binaries into an empty directory."""
        sources = directory / "sources"
        command = [*_BUILD, f"-ldflags={self.linker_flags()}", "-o", f"{directory}/", *self.packages()]
        try:
            self._vendor(sources)
            with _progress(self.name, sources) as log:
                run(command, cwd=sources, environment=ENVIRONMENT | _COMPILER, log=log)
        except CommandError as error:
            raise LabError(f"building {self.name} failed, its sources are pinned in {self.folder}: {error}") from None
        # What stays in the directory is taken for a program.
        shutil.rmtree(sources)
        for path in self.packages():
            (directory / _last_folder(path)).rename(directory / program_of(path))

    def _vendor(self, sources: Path) -> None:
        """A copy of the module with all that this tool is made of, where stubs can take the place of packages."""
        shutil.copytree(self.folder, sources)
        others = sorted(set(self._tool_lines()) - set(self.packages()))
        if others:
            run(["go", "mod", "edit", *(f"-droptool={path}" for path in others)], cwd=sources)
        for path in others:
            shutil.rmtree(sources / program_of(path), ignore_errors=True)
        run(["go", "mod", "vendor"], cwd=sources, environment=ENVIRONMENT)
        for stub in (sources / "stubs").rglob("*.go"):
            package = sources / "vendor" / stub.parent.relative_to(sources / "stubs")
            if package.is_dir():
                for file in package.glob("*.go") if stub.name == "stub.go" else ():
                    file.unlink()
                stub.rename(package / stub.name)


@functools.cache
def _go_version() -> str:
    return run(["go", "env", "GOVERSION"]).strip()


@contextmanager
def _progress(name: str, sources: Path) -> Iterator[Path]:
    """Says now and then how far a build is: it writes a line for each package into the log that this yields."""
    log, over, begun = sources / "log", threading.Event(), time.monotonic()
    packages = sum(not line.startswith("#") for line in (sources / "vendor" / "modules.txt").read_text().splitlines())

    def tell() -> None:
        while not over.wait(_PROGRESS_SECONDS):
            built = log.read_bytes().count(b"\n")
            left = (time.monotonic() - begun) / max(built, 1) * max(packages - built, 0) / 60
            say(f"  {name}: {built} of at most {packages} packages, some {left:.0f} min left")

    log.touch()
    teller = threading.Thread(target=tell, daemon=True)
    teller.start()
    try:
        yield log
    finally:
        over.set()
        teller.join()


def program_of(path: str) -> str:
    """The name of the program that a package is built into."""
    return _RENAMED.get(path, _last_folder(path))


def _last_folder(path: str) -> str:
    return re.sub(r"/v\d+$", "", path).rpartition("/")[2]


def tool_lines(go_mod: str) -> list[str]:
    """The package paths of a go.mod's ``tool`` lines, single or in a block."""
    block = re.search(r"^tool \((.*?)^\)", go_mod, re.MULTILINE | re.DOTALL)
    single = re.findall(r"^tool ([^(\s]+)", go_mod, re.MULTILINE)
    return single + (block.group(1).split() if block else [])


def required_version(go_mod: str, module: str) -> str:
    """The version at which a go.mod requires a module, or "" when it does not."""
    found = re.search(rf"^(?:require)?\s+{re.escape(module)} (v\S+)", go_mod, re.MULTILINE)
    return found.group(1) if found else ""


def go_directive(go_mod: str) -> tuple[int, int]:
    """The least Go version that a module asks for, as (major, minor)."""
    found = re.search(r"^go (\d+)\.(\d+)", go_mod, re.MULTILINE)
    if found is None:
        raise LabError("a go.mod without a go line")
    return int(found.group(1)), int(found.group(2))


def all_tools(folder: Path) -> list[Tool]:
    """The lab's own tools, in build order."""
    return [Tool(name, folder, programs) for name, programs in _PROGRAMS.items()]


def optional_tools(folder: Path, names: Sequence[str] = OPTIONAL) -> list[Tool]:
    """Tools that are built on request. ``folder`` has their modules."""
    return [Tool(name, folder / name) for name in names]


class Programs(Mapping[str, Path]):
    """Every program by its name. Whoever asks for one waits until it is built."""

    def __init__(self, directories: Mapping[str, Future[Path]]) -> None:
        self._directories = directories

    def __getitem__(self, program: str) -> Path:
        return self._directories[program].result() / program

    def __iter__(self) -> Iterator[str]:
        return iter(self._directories)

    def __len__(self) -> int:
        return len(self._directories)


class ToolBuilder:
    """Builds tools in the background, one after the other: each keeps all cores busy."""

    def __init__(self, cache: Cache, tools: Sequence[Tool]) -> None:
        self._cache = cache
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="tools")
        self._entries = {tool.name: tool.entry for tool in tools}
        missing = [tool.name for tool in tools if not tool.is_built(cache)]
        if missing:
            say(f"building programs from source, one time: {', '.join(missing)}")
        directories = {tool.name: self._pool.submit(self._ensure, tool) for tool in tools}
        self.programs = Programs({program: directories[tool.name] for tool in tools for program in tool.programs})
        self.keys = {program: self._entries[tool.name] for tool in tools for program in tool.programs}
        """What each program is made from, as a hash."""

    def _ensure(self, tool: Tool) -> Path:
        begun, is_new = time.monotonic(), not tool.is_built(self._cache)
        directory = self._cache.ensure("tools", self._entries[tool.name], tool.build)
        if is_new:
            say(f"  {tool.name} built in {time.monotonic() - begun:.0f} s")
        return directory

    def prune(self) -> None:
        """Forget old builds."""
        self._cache.prune("tools", self._entries.values(), _KEPT_BUILDS * (len(_PROGRAMS) + len(OPTIONAL)))

    def close(self) -> None:
        """Drop what has not begun yet."""
        self._pool.shutdown(wait=False, cancel_futures=True)
