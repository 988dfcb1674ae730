"""Simulates a new user who deploys manually, with the installed package, an empty cluster and a registry."""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml

from eco2._base.paths import Checkout, read_environment
from lab.builder.images import resolve_image_name
from lab.clients.shell import Shell
from lab.deploy.stack_file import build_lab_settings
from lab.kubernetes.nodes import BRIDGE_ADDRESS, CONTROL, REGISTRY, REGISTRY_PORT
from lab.records import run_directory
from tests.common.cleanup import OWNER, unmount_below
from tests.common.clients import ROOT, Json
from tests.common.package import Package, build_wheel
from tests.common.podman import podman_environment
from tests.common.registry import Registry, running_registry
from tests.common.servers import LocalServer

LAB_FLAGS = "--model external --model-url http://model.model.svc.cluster.local:8000/v1 --model-key-file -"
"""The setup flags for the lab's model. Setup reads the model's key from stdin."""
_LAB_IMAGE_PREFIX = "localhost/eco2/"
_PYTHON = "/usr/bin/python3"
"""Debian's Python, which every user can run."""
_RESTLESS = {"events", "events.events.k8s.io", "leases.coordination.k8s.io", "componentstatuses"}


def run_lab(*words: str) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "eco2", "lab", *words], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextmanager
def shared_folder() -> Iterator[Path]:
    """Yields a folder that other users can read, unlike pytest's. Its path is short enough for Podman."""
    with tempfile.TemporaryDirectory(prefix="eco2-", dir=os.environ.get(OWNER)) as folder:
        Path(folder).chmod(0o755)
        try:
            yield Path(folder)
        finally:
            unmount_below(folder)


@contextmanager
def empty_lab(folder: Path, *options: str) -> Iterator[Registry]:
    """Replaces the lab of the other tests with one that has no stack, and yields the registry of its nodes."""
    run_lab("down")
    try:
        run_lab("up", "--no-deploy", *options)
        with registry_for_nodes(folder / "registry") as registry:
            yield registry
    finally:
        run_lab("down")


@contextmanager
def registry_for_nodes(folder: Path) -> Iterator[Registry]:
    """Runs two registry servers on the same storage, and yields the one for the nodes.

    With two servers, neither has to listen on all of the machine's addresses.
    """
    (folder / "here" / "images").mkdir(parents=True, exist_ok=True)
    (folder / "nodes").mkdir()
    (folder / "nodes" / "images").symlink_to(folder / "here" / "images")
    with (
        running_registry(folder / "here", "localhost", REGISTRY_PORT),
        running_registry(folder / "nodes", str(BRIDGE_ADDRESS), REGISTRY_PORT) as for_nodes,
    ):
        yield for_nodes


class ManifestServer(LocalServer):
    """Serves the lab's manifests of the operators, as GitHub serves the released ones."""

    def __init__(self) -> None:
        files = partial(SimpleHTTPRequestHandler, directory=Checkout.locate_current().manifests)
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), files)
        self.url = f"http://127.0.0.1:{self.server.server_port}"


@dataclass(frozen=True)
class NewUser:
    package: Package
    profile: Path
    """The user's shell profile."""
    images: Mapping[str, str]
    """The tagged references of the lab's images in the registry, by setting."""
    manifests: Mapping[str, str]
    """The manifest URLs, by setting."""

    @cached_property
    def shell(self) -> Shell:
        return Shell(read_environment())

    def run_shell(self, command: str, folder: str = ".", *, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command line without a terminal."""
        return self.package.run_shell(f"source {self.profile} && exec </dev/null && {command}", folder, check=check)

    def image_flags(self, *without: str) -> str:
        """Returns the setup flags that select the lab's images and manifests, as the public ones are unreachable.

        It omits the app's image, and every setting whose name contains a word from ``without``.
        """
        flags = [f"--image={key}={image}" for key, image in self.images.items() if key != "appImage"]
        flags += [f"--set={key}={url}" for key, url in self.manifests.items()]
        return shlex.join(flag for flag in flags if not any(word in flag.split("=")[1] for word in without))

    def stack_file(self, stack: str, folder: str = ".") -> Path:
        return self.package.folder / folder / f"Pulumi.{stack}.yaml"

    def settings(self, stack: str, folder: str = ".") -> dict[str, Any]:
        config = yaml.safe_load(self.stack_file(stack, folder).read_text())["config"]
        return {key.removeprefix("eco2:"): value for key, value in config.items()}

    def cluster(self) -> dict[str, Json]:
        """Returns all objects in the cluster, without the kinds and fields that change by themselves."""
        kinds = set(self.shell.kubectl("api-resources", "--verbs=list", "--output=name").split()) - _RESTLESS
        objects = json.loads(self.shell.kubectl("get", ",".join(kinds), "--all-namespaces", "--output=json"))["items"]
        for obj in objects:
            obj.pop("status", None)
            del obj["metadata"]["resourceVersion"]
        return {
            f"{obj['kind']} {obj['metadata'].get('namespace', '')}/{obj['metadata']['name']}": obj for obj in objects
        }


def create_new_user(base_dir: Path, releases: ManifestServer) -> NewUser:
    """Creates the new user. The lab and the registry must be running."""
    package = Package(base_dir, build_wheel(base_dir), _PYTHON)
    profile = base_dir / "profile"
    variables = podman_environment(base_dir / "podman", REGISTRY)
    exports = [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
    profile.write_text(
        "\n".join([run_lab("env"), *exports, f"source {base_dir / 'environment' / 'bin' / 'activate'}\n"])
    )
    values = build_lab_settings(push_image, lambda operator: Checkout.locate_current().manifests / f"{operator}.yml")
    images = {key: value for key, value in values.items() if key.endswith("Image")}
    manifests = {key: f"{releases.url}/{Path(file).name}" for key, file in values.items() if key.endswith("Manifest")}
    return NewUser(package, profile, images, manifests)


def find_lab_image(name: str) -> str:
    """Returns an image's reference on the nodes, or "" if they do not have it."""
    references = _run_ctr_images("list", "--quiet").split()
    prefix = f"{_LAB_IMAGE_PREFIX}{resolve_image_name(name)}:"
    return next((found for found in references if found.startswith(prefix)), "")


def push_image(name: str, tag_suffix: str = "") -> str:
    """Copies an image from a node to the registry. Returns its name there, or "" if the nodes do not have it."""
    if not (image := find_lab_image(name)):
        return ""
    pushed = image.replace(_LAB_IMAGE_PREFIX, f"{REGISTRY}/lab/") + tag_suffix
    _run_ctr_images("push", "--local", "--plain-http", pushed, image)
    return pushed


def _run_ctr_images(*arguments: str) -> str:
    socket = run_directory(CONTROL) / "run" / "containerd.sock"
    return Shell(read_environment())("ctr", f"--address={socket}", "--namespace=k8s.io", "images", *arguments).stdout
