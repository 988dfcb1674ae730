"""Debian's Docker engine and client, unpacked and not installed, with a user who is not root. Needs root.

The engine has its own network, mount and PID namespaces, socket, data root and cgroup parent. It cannot see another
Docker on this machine, and it cannot reach a registry: the lab's images stand in for the official ones, and a folder of
wheels for the package index. The model's weights are already in the user's cache.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

import yaml

from app.builtin_model import weights
from eco2._base.cache import Cache, content_hash
from eco2._base.paths import get_cache_root
from eco2._base.processes import run
from eco2._cli.containers import podman
from infra.library.rabbitmq.versions import NEWEST_IMAGE, choose_image
from lab import packages
from lab.builder.images import APPLICATION, NEXT_BROKER, ImageBuilder, select_images
from lab.builder.tools import ToolBuilder
from tests.common import docker_compose
from tests.common.cleanup import DOCKER_CGROUP, remove_cgroups
from tests.common.clients import ROOT, wait_for

_IMAGE_4_3 = choose_image([(4, 3)])
"""`make run` asks for this image from its second run on, if the lab's stand-in for the newest one runs 4.3."""
USER = 65534
"""The UID of the user nobody."""
SOCKET_GROUP = 65533
WEIGHTS = ".cache/eco2-lab/weights"

_NEEDED = (
    *packages.IMAGE_BUILD_PACKAGES,
    "curl",
    "git",
    "iproute2",
    "iptables",
    "libdevmapper1.02.1",
    "procps",
    "python3",
    "runc",
)
_COMMAND_SECONDS = 900
_INSIDE = Path("/opt/test")
"""The mount point of the engine's folder in its namespace. The user cannot enter the real parent folders."""
_VARIABLES = {
    "PATH": "/run/programs/usr/bin:/run/programs/usr/sbin:/usr/bin:/usr/sbin:/bin:/sbin",
    "DOCKER_HOST": f"unix://{_INSIDE}/socket",
    "LANG": "C.UTF-8",
}
# The engine writes to fixed paths in /run and /opt.
_START = f"""
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /opt
mkdir /run/programs {_INSIDE}
mount --bind "$1" /run/programs
mount --bind "$2" {_INSIDE}
ip link set lo up
exec tini-static -- dockerd --config-file={_INSIDE}/daemon.json
"""
# Desktop distributions give each user subordinate IDs and a TUN device. These mounts exist only in the namespace.
_ALLOW_ROOTLESS = f"""
echo nobody:100000:65536 >/run/subids
mount --bind /run/subids /etc/subuid
mount --bind /run/subids /etc/subgid
mount -t tmpfs -o mode=755 tmpfs /dev/net
mknod --mode=666 /dev/net/tun c 10 200
install --directory --owner={USER} --mode=700 /run/user/{USER}
"""
# Podman prefers crun if it is installed, and crun refuses a machine that has controllers in both cgroup versions.
_CHOOSE_RUNC = """
mkdir --parents .config/containers
printf '%s\\n' '[engine]' 'runtime = "runc"' >.config/containers/containers.conf
"""


@dataclass(frozen=True)
class Docker:
    folder: Path
    programs: Path
    first_process: int

    @property
    def home(self) -> Path:
        """The user's home directory, as this process sees it."""
        return self.folder / "home"

    def run_shell(self, command: str, *, fails: bool = False, in_group: bool = True) -> str:
        """Run a command line as the user, in their home directory with `umask 027`. Returns both output streams."""
        groups = f"--groups={SOCKET_GROUP}" if in_group else "--clear-groups"
        user = ("setpriv", f"--reuid={USER}", f"--regid={USER}", groups, "env", f"HOME={_INSIDE}/home")
        result = self._run(*user, "bash", "-ec", f"cd; umask 027; {command}")
        assert bool(result.returncode) == fails, f"{command}: {result.stdout}"
        return result.stdout

    def give(self, name: str) -> None:
        """Make the user the owner of a folder in their home directory."""
        run(["chown", "--recursive", f"{USER}:{USER}", self.home / name])

    def as_root(self, *words: str, stdin: Path = Path(os.devnull)) -> None:
        """Run the Docker client."""
        result = self._run("docker", f"--config={_INSIDE}", *words, stdin=stdin)
        assert result.returncode == 0, result.stdout

    def add_watcher_wheel(self) -> str:
        """Gives the user the package that `make dev` installs. Returns a shell command that makes pip use it."""
        packages.install_missing(["python3-venv"])
        (self.home / "wheels").mkdir(exist_ok=True)
        for wheel in _wheels(Cache(get_cache_root()), ROOT / "compose" / "dev" / "requirements.lock"):
            shutil.copy(wheel, self.home / "wheels")
        return "export PIP_NO_INDEX=1 PIP_FIND_LINKS=~/wheels"

    def add_rootless_podman(self) -> str:
        """Gives the user a Podman with this engine's base images. Returns a shell command that hides Docker."""
        packages.install_missing([*podman.PACKAGES, "python3-venv", "slirp4netns", "uidmap"])
        done = self._run("sh", "-ec", _ALLOW_ROOTLESS)
        assert done.returncode == 0, done.stdout
        lock_file = Path(podman.__file__).with_name("requirements.lock")
        download = ("-m", "pip", "download", "--no-deps", f"--requirement={lock_file}", f"--dest={self.home}/wheels")
        version = run(["/usr/bin/python3", "--version"]).split()[1]
        run([sys.executable, *download, f"--python-version={version}"])
        self.run_shell(_CHOOSE_RUNC)
        # Debian 12's rootless Podman would otherwise store a full copy of each layer.
        variables = f"XDG_RUNTIME_DIR=/run/user/{USER} STORAGE_DRIVER=overlay PIP_NO_INDEX=1 PIP_FIND_LINKS=~/wheels"
        for image in ("python:3.13", "python:3.13-slim", *read_official_images(ROOT).values(), _IMAGE_4_3):
            move = f"podman tag localhost/{image} docker.io/{image}; podman rmi localhost/{image}"
            self.run_shell(f"export {variables}; docker save {image} | podman load; {move}")
        return f"export {variables} PATH=/usr/bin:/usr/sbin"

    def _run(self, *command: str, stdin: Path = Path(os.devnull)) -> subprocess.CompletedProcess[str]:
        with stdin.open("rb") as source:
            return subprocess.run(
                ["nsenter", f"--target={self.first_process}", "--net", "--mount", "--pid", *command],
                env=_VARIABLES,
                stdin=source,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=_COMMAND_SECONDS,
                check=False,
            )


@contextmanager
def running_docker() -> Iterator[Docker]:
    """Runs an engine that has Compose and the images of compose.yaml."""
    with empty_docker() as docker:
        plugins = docker.home / ".docker" / "cli-plugins"
        plugins.mkdir(parents=True)
        shutil.copy(docker_compose.pinned(), plugins)
        cached = docker.home / WEIGHTS
        cached.mkdir(parents=True)
        docker.give(".")
        file = weights.ensure_weights(get_cache_root() / "weights")
        (cached / file.name).hardlink_to(file)
        _load_images(docker)
        yield docker


@contextmanager
def empty_docker() -> Iterator[Docker]:
    """Runs an engine without images. It leaves no process, mount, cgroup or data behind."""
    packages.install_missing(_NEEDED)
    cache = Cache(get_cache_root())
    cgroup = f"{DOCKER_CGROUP}{os.getpid()}"
    programs = _unpacked(cache)
    with ExitStack() as stack:
        folder = stack.enter_context(cache.temporary_directory())
        stack.callback(wait_for, "the removal of Docker's cgroups", lambda: remove_cgroups(cgroup))
        (folder / "daemon.json").write_text(json.dumps(_settings(programs, cgroup)))
        yield Docker(folder, programs, stack.enter_context(_daemon(programs, folder)))


def _unpacked(cache: Cache) -> Path:
    """Installing these packages would start an engine on the default socket, and replace the machine's client."""
    # From Debian 13 on, the client is a separate package.
    client = [] if platform.freedesktop_os_release().get("VERSION_ID") == "12" else ["docker-cli"]
    names = ["docker.io", "containerd", "tini", *client]

    def unpack(folder: Path) -> None:
        run([*packages.APT, "update", "--quiet"], interruptible=False)
        with cache.temporary_directory() as downloads:
            run(["apt-get", "download", "--option=APT::Sandbox::User=root", *names], cwd=downloads)
            for package in downloads.glob("*.deb"):
                run(["dpkg-deb", "--extract", package, folder])

    return cache.ensure("docker", content_hash(Path("/etc/debian_version"), *names), unpack)


def _settings(programs: Path, cgroup: str) -> dict[str, object]:
    is_20_10 = "version 20." in run([programs / "usr" / "sbin" / "dockerd", "--version"])
    return {
        "hosts": [_VARIABLES["DOCKER_HOST"]],
        "group": str(SOCKET_GROUP),
        "data-root": f"{_INSIDE}/data",
        "exec-opts": ["native.cgroupdriver=cgroupfs"],
        "cgroup-parent": f"/{cgroup}",
        # That version would write a key to /etc/docker.
        **({"deprecated-key-path": f"{_INSIDE}/key.json"} if is_20_10 else {}),
    }


@contextmanager
def _daemon(programs: Path, folder: Path) -> Iterator[int]:
    """Yields the first process of the namespaces. The kernel ends all containers with it."""
    unshare = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
    command = [*unshare, "sh", "-ec", _START, "sh", programs, folder]
    log = folder / "log"
    with log.open("w") as output, subprocess.Popen(command, env=_VARIABLES, stdout=output, stderr=output) as daemon:
        try:
            wait_for("Docker's engine", lambda: daemon.poll() is not None or "API listen on" in log.read_text(), 120)
            assert daemon.poll() is None, log.read_text()
            yield int(run(["pgrep", "--parent", str(daemon.pid)]))
        finally:
            daemon.kill()


def read_official_images(root: Path) -> dict[str, str]:
    """Returns the tags that the checkout in ``root`` would pull, by the name of the lab's image."""
    defaults = dict(re.findall(r"\$\{(\w+)_IMAGE:-([\w./-]+:[\w.-]+)\}", (root / "compose.yaml").read_text()))
    images = {name: defaults[name.upper()] for name in ("envoy", "postgres", "rabbitmq", "redis")}
    return images | {NEXT_BROKER: NEWEST_IMAGE}


def _load_images(docker: Docker) -> None:
    tags = read_official_images(ROOT)
    tags |= {"python": "python:3.13-slim", "python-builder": "builder", "postgres": "postgres"}
    cache = Cache(get_cache_root())
    wanted = select_images({*APPLICATION, NEXT_BROKER} - {"app"})
    with (
        closing(ToolBuilder(cache, [])) as tools,
        closing(ImageBuilder(cache, ROOT, tools, wanted)) as images,
        nullcontext() if images.is_complete else cache.hold_build_lock(),
    ):
        images.start()
        for name, tag in tags.items():
            docker.as_root("load", stdin=images.wait_for_archive(name))
            docker.as_root("tag", images.reference(name), tag)
    docker.as_root("tag", NEWEST_IMAGE, _IMAGE_4_3)
    wheels = {file.name: file for lock in (ROOT / "app").rglob("requirements.lock") for file in _wheels(cache, lock)}
    _build(docker, "python:3.13", "FROM builder\nCOPY . /wheels\nENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels", wheels)
    _build_postgres(docker, read_official_images(ROOT)["postgres"])


def _wheels(cache: Cache, lock_file: Path) -> Iterator[Path]:
    """Returns the lock file's wheels for the images' Python and glibc."""
    platforms = (f"--platform=manylinux{glibc}_x86_64" for glibc in ("2014", *(f"_2_{n}" for n in range(41, 16, -1))))
    options = ("--python-version=3.13", *platforms, "--only-binary=:all:", "--no-deps", f"--requirement={lock_file}")

    def download(folder: Path) -> None:
        run([sys.executable, "-m", "pip", "download", *options, f"--dest={folder}"])

    return cache.ensure("wheels", content_hash(lock_file), download).iterdir()


def _build_postgres(docker: Docker, tag: str) -> None:
    """Builds an image with debian.yaml's startup command built in, so it creates its database like the official one."""
    services = yaml.safe_load((ROOT / "compose" / "debian.yaml").read_text().replace("$$", "$"))["services"]
    postgres = services["postgres"]
    mounts = (mount.split(":") for mount in services["definitions"]["volumes"])
    lines = [
        "FROM postgres",
        "COPY . /etc/eco2",
        "ENV " + " ".join(f"{name}={value}" for name, value in postgres["environment"].items()),
        f"USER {postgres['user']}",
        f"STOPSIGNAL {postgres['stop_signal']}",
        f"ENTRYPOINT {json.dumps(postgres['entrypoint'])}",
    ]
    _build(docker, tag, "\n".join(lines), {Path(to).name: ROOT / source for source, to, _ in mounts})


def _build(docker: Docker, tag: str, dockerfile: str, files: Mapping[str, Path]) -> None:
    context = docker.folder / "context"
    context.mkdir()
    (context / "Dockerfile").write_text(dockerfile)
    for name, source in files.items():
        shutil.copyfile(source, context / name).chmod(0o644)
    docker.as_root("build", f"--tag={tag}", f"{_INSIDE}/context")
    shutil.rmtree(context)
