"""Builds the lab's programs from pinned Go modules, and caches them by content.

``lab/tools`` is a single Go module, so all programs share their libraries and each library is compiled once. Its
``tool`` lines name the packages to build. Dependencies that the lab never uses are replaced by stubs, which are stored
under their import path in ``stubs``. A ``stub.go`` replaces a whole package, and any other file replaces the file of
the same name.

Optional programs that need other library versions have their own modules in ``lab/optional-tools``.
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

from eco2._base.cache import Cache, content_hash
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from eco2._base.processes import CommandError, run
from eco2._routing.versions import Version, parse_version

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
        "alertmanager",
        "cluster-operator",
        "local-path-provisioner",
        "messaging-topology-operator",
        "prometheus",
        "prometheus-config-reloader",
        "prometheus-operator",
    ),
    # Go cannot vendor these with local-path-provisioner, which spells the import path of logrus differently.
    "exporters": ("postgres_exporter", "redis_exporter"),
    "pulumi": ("pulumi", "pulumi-resource-kubernetes"),
}
"""Groups of programs that are needed together, in build order. Pulumi is built while the nodes start."""

CLOUDNATIVE_PG = "cloudnative-pg"
CLOUDNATIVE_PG_BEFORE = "cloudnative-pg-before"
"""The previous default, for tests of operator upgrades."""
KEDA = "keda"
METRICS_SERVER = "metrics-server"
OPTIONAL = (CLOUDNATIVE_PG, CLOUDNATIVE_PG_BEFORE, KEDA, METRICS_SERVER, TOPOLOGY_OPERATOR_NEXT)
"""Tools that are built on request, each from the module of its name."""

ENVIRONMENT = {"CGO_ENABLED": "0", "GOFLAGS": "-trimpath -buildvcs=false", "GOWORK": "off"}
"""cgo is off because the binaries must run in an empty image.

GOFLAGS overrides the user's value, so that module files are never rewritten and builds are reproducible.
"""

_COMPILER = {"GOGC": "off", "GOMEMLIMIT": "2GiB", "GOMAXPROCS": "1"}
"""These settings save about 20% of the CPU time: one single-threaded compiler runs per core, and collects no garbage
below the limit.

They do not change the binaries, so they are not part of the cache key.
"""

_TAGS = "nri_no_wasm,remove_all_sd,enable_kubernetes_sd"
"""These omit containerd's WebAssembly runtime, and Prometheus' service discovery for other platforms."""

_BUILD = ("go", "build", f"-p={os.cpu_count()}", "-gcflags=all=-dwarf=false", f"-tags={_TAGS}", "-v")
"""The linker drops debug data anyway, and not writing it saves about 10% of the CPU time."""

_PROGRESS_SECONDS = 30
_KEPT_BUILDS = 2
_RENAMED = {
    "go.etcd.io/etcd/server/v3": "etcd",
    "github.com/prometheus-operator/prometheus-operator/cmd/operator": "prometheus-operator",
    "github.com/kedacore/keda/v2/cmd/adapter": "keda-metrics-apiserver",
    "github.com/kedacore/keda/v2/cmd/operator": "keda-operator",
    "github.com/kedacore/keda/v2/cmd/webhooks": "keda-admission-webhooks",
}
"""Go names a program after its last folder. These packages get clearer names."""

_VERSION_VARIABLES = {
    "k8s.io/kubernetes": "k8s.io/component-base/version.gitVersion",
    "github.com/pulumi/pulumi/pkg/v3": "github.com/pulumi/pulumi/sdk/v3/go/common/version.Version",
    "github.com/kedacore/keda/v2": "github.com/kedacore/keda/v2/version.Version",
}
"""The variable in which the linker stores the version, by module."""


@dataclass(frozen=True)
class Tool:
    """Programs of one Go module that are built together."""

    name: str
    folder: Path
    wanted: Sequence[str] = ()
    """The programs to build. If empty, all programs of the module are built."""

    @property
    def programs(self) -> Sequence[str]:
        return self.wanted or [self._name_program(path) for path in self._tool_lines()]

    def list_go_packages(self) -> list[str]:
        """Return the import paths to build."""
        return [path for path in self._tool_lines() if self._name_program(path) in self.programs]

    def _name_program(self, path: str) -> str:
        """An optional module's only program gets the tool's name, so that two releases of it can coexist."""
        return self.name if self.name in OPTIONAL and len(self._tool_lines()) == 1 else program_name(path)

    def _tool_lines(self) -> list[str]:
        return read_tool_lines((self.folder / "go.mod").read_text())

    def linker_flags(self) -> str:
        """Return the ``-ldflags`` that strip debug data and set the version."""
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
        """Return a hash of all build inputs."""
        settings = repr((list(self.programs), self.linker_flags(), sorted(ENVIRONMENT.items())))
        return content_hash(self.folder, settings, go_version)

    @property
    def entry(self) -> str:
        """The name of the tool's cache entry."""
        return f"{self.name}-{self.key(_read_go_version())[:24]}"

    def is_built(self, cache: Cache) -> bool:
        return cache.entry_path("tools", self.entry).is_dir()

    def build_binaries(self, directory: Path) -> None:
        """Put the tool's binaries into an empty directory."""
        sources = directory / "sources"
        command = [*_BUILD, f"-ldflags={self.linker_flags()}", "-o", f"{directory}/", *self.list_go_packages()]
        try:
            self._vendor_dependencies(sources)
            with _progress_log(self.name, sources) as log:
                run(command, cwd=sources, environment=ENVIRONMENT | _COMPILER, log=log)
        except CommandError as error:
            raise CliError(f"building {self.name} failed, its sources are pinned in {self.folder}: {error}") from None
        # Anything left in the directory would be treated as a program.
        shutil.rmtree(sources)
        for path in self.list_go_packages():
            (directory / _last_folder(path)).rename(directory / self._name_program(path))

    def _vendor_dependencies(self, sources: Path) -> None:
        """Copy the module, vendor this tool's dependencies, and replace packages with their stubs."""
        shutil.copytree(self.folder, sources)
        others = sorted(set(self._tool_lines()) - set(self.list_go_packages()))
        if others:
            run(["go", "mod", "edit", *(f"-droptool={path}" for path in others)], cwd=sources)
        for path in others:
            shutil.rmtree(sources / program_name(path), ignore_errors=True)
        # Alertmanager embeds files that its module lacks. A stub replaces that package; other errors fail the build.
        keep_going = ["-e"] if "alertmanager" in self.programs else []
        run(["go", "mod", "vendor", *keep_going], cwd=sources, environment=ENVIRONMENT)
        for stub in (sources / "stubs").rglob("*.go"):
            package = sources / "vendor" / stub.parent.relative_to(sources / "stubs")
            if package.is_dir():
                for file in package.glob("*.go") if stub.name == "stub.go" else ():
                    file.unlink()
                stub.rename(package / stub.name)


@functools.cache
def _read_go_version() -> str:
    return run(["go", "env", "GOVERSION"]).strip()


@contextmanager
def _progress_log(name: str, sources: Path) -> Iterator[Path]:
    """Yield a log file, and periodically print progress based on it. The build writes one line per package."""
    log = sources / "log"
    finished = threading.Event()
    started = time.monotonic()
    packages = sum(not line.startswith("#") for line in (sources / "vendor" / "modules.txt").read_text().splitlines())

    def print_progress() -> None:
        while not finished.wait(_PROGRESS_SECONDS):
            built = log.read_bytes().count(b"\n")
            left = (time.monotonic() - started) / max(built, 1) * max(packages - built, 0) / 60
            say(f"  {name}: {built} of at most {packages} packages, about {left:.0f} min left")

    log.touch()
    reporter = threading.Thread(target=print_progress, daemon=True)
    reporter.start()
    try:
        yield log
    finally:
        finished.set()
        reporter.join()


def program_name(path: str) -> str:
    """Return the name of the program that a package builds."""
    return _RENAMED.get(path, _last_folder(path))


def _last_folder(path: str) -> str:
    return re.sub(r"/v\d+$", "", path).rpartition("/")[2]


def read_tool_lines(go_mod: str) -> list[str]:
    """Return the package paths of a go.mod's ``tool`` directives."""
    block = re.search(r"^tool \((.*?)^\)", go_mod, re.MULTILINE | re.DOTALL)
    single = re.findall(r"^tool ([^(\s]+)", go_mod, re.MULTILINE)
    return single + (block.group(1).split() if block else [])


def required_version(go_mod: str, module: str) -> str:
    """Return the version at which a go.mod requires a module, or "" if it does not."""
    without_exclusions = re.sub(r"(?ms)^exclude \(.*?^\)", "", go_mod)
    match = re.search(rf"^(?:require)?\s+{re.escape(module)} (v\S+)", without_exclusions, re.MULTILINE)
    return match.group(1) if match else ""


def read_go_directive(go_mod: str) -> Version:
    """Return the module's minimum Go version as (major, minor)."""
    match = re.search(r"^go (\S+)", go_mod, re.MULTILINE)
    if match is None:
        raise CliError("go.mod has no `go` directive: add one")
    return parse_version(match[1])


def list_all_tools(folder: Path) -> list[Tool]:
    """Return the required tools, in build order."""
    return [Tool(name, folder, programs) for name, programs in _PROGRAMS.items()]


def list_optional_tools(folder: Path, names: Sequence[str] = OPTIONAL) -> list[Tool]:
    """Return the optional tools, whose modules are in ``folder``."""
    return [Tool(name, folder / name) for name in names]


class Programs(Mapping[str, Path]):
    """Maps names to programs. A lookup waits until the program is built."""

    def __init__(self, directories: Mapping[str, Future[Path]]) -> None:
        self._directories = directories

    def __getitem__(self, program: str) -> Path:
        return self._directories[program].result() / program

    def __iter__(self) -> Iterator[str]:
        return iter(self._directories)

    def __len__(self) -> int:
        return len(self._directories)


class ToolBuilder:
    """Builds tools in the background, one at a time, because each build uses all cores."""

    def __init__(self, cache: Cache, tools: Sequence[Tool]) -> None:
        self._cache = cache
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="tools")
        self._entries = {tool.name: tool.entry for tool in tools}
        missing = [tool.name for tool in tools if not tool.is_built(cache)]
        if missing:
            say(f"building programs from source, one time: {', '.join(missing)}")
        directories = {tool.name: self._pool.submit(self._ensure_tool, tool) for tool in tools}
        self.programs = Programs({program: directories[tool.name] for tool in tools for program in tool.programs})
        self.keys = {program: self._entries[tool.name] for tool in tools for program in tool.programs}
        """The hash of each program's build inputs."""

    def _ensure_tool(self, tool: Tool) -> Path:
        started = time.monotonic()
        is_new = not tool.is_built(self._cache)
        directory = self._cache.ensure("tools", self._entries[tool.name], tool.build_binaries)
        if is_new:
            say(f"  {tool.name} built in {time.monotonic() - started:.0f} s")
        return directory

    def prune_old_builds(self) -> None:
        """Remove old builds."""
        self._cache.prune_entries("tools", self._entries.values(), _KEPT_BUILDS * (len(_PROGRAMS) + len(OPTIONAL)))

    def close(self) -> None:
        """Cancel the builds that have not started."""
        self._pool.shutdown(wait=False, cancel_futures=True)
