"""Recognises kind, k3d, minikube and Docker Desktop, and loads images into their nodes without a registry."""

import re
import shutil
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path

from eco2._base.console import replace_control_characters
from eco2._base.errors import CliError
from eco2._base.subprocesses import ProgramError, call_program, run_with_progress
from eco2._cli.images.engines import find_running_engine
from eco2._engine.kubectl import ClusterClient, ClusterError, labels_of, name_of

_KIND_PROVIDER = re.compile(r"kind://(?P<engine>docker|podman)/(?P<name>[^/]+)/[^/]+")
_K3D_PROVIDER = re.compile(r"k3s://k3d-(?P<name>.+)-(?:server|agent)-[0-9]+")
_MINIKUBE_PROFILE = "minikube.k8s.io/name"
_DESKTOP = "docker-desktop"
_LOAD_SECONDS = 1800


class LocalCluster(ABC):
    """A cluster on this machine. The methods raise ``CliError``."""

    tool: str
    """The program that manages the cluster."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __str__(self) -> str:
        return f"the {self.tool} cluster {self.name}"

    def get_build_engine(self) -> str:
        """Returns the engine that builds the cluster's images."""
        return find_running_engine()

    def has_image(self, image: str) -> bool:
        """Whether the nodes can start this image without a registry."""
        return image in self._images

    def load(self, image: str) -> None:
        """Copies an image from the engine into the nodes."""
        self._import(image)
        # k3d and minikube exit with code 0 even if a node has failed to import the image.
        self._images = self._list_images()
        if not self.has_image(image):
            raise CliError(
                f"{self.tool} reported success, but {image} is missing in {self}. Check that the nodes are running "
                "and have free disk space, and run setup again."
            )

    @cached_property
    def _images(self) -> set[str]:
        if not shutil.which(self.tool):
            raise CliError(f"Setup needs {self.tool} to load images into {self}, but it is not on PATH. Install it.")
        return self._list_images()

    def _list_images(self) -> set[str]:
        try:
            return self._query_images()
        except ProgramError as error:
            raise CliError(
                f"Cannot list the images of {self}: {str(error).rstrip('.')}. Check that all its nodes are running. If "
                "it runs on another machine or under another user, run setup with --rebuild --registry HOST/PATH."
            ) from None

    def _import_archive(self, image: str, command: Sequence[str], environment: Mapping[str, str] | None = None) -> None:
        """Uses an archive, because the tools cannot all read images from Podman."""
        with tempfile.TemporaryDirectory(prefix="eco2-") as folder:
            archive = str(Path(folder, "image.tar"))
            for argv in (
                [self.get_build_engine(), "save", f"--output={archive}", image],
                [self.tool, *command, archive],
            ):
                if not run_with_progress(*argv, environment=environment, seconds=_LOAD_SECONDS):
                    raise CliError(f"{argv[0]} failed to copy {image} into {self}. Its error is printed above.")

    @abstractmethod
    def _query_images(self) -> set[str]: ...

    @abstractmethod
    def _import(self, image: str) -> None: ...


class _ContainerNodesCluster(LocalCluster):
    """Each node is a container that has the node's name and runs containerd."""

    def __init__(self, name: str, nodes: Sequence[str]) -> None:
        super().__init__(name)
        self._nodes = nodes

    def _query_images(self) -> set[str]:
        engine = self.get_build_engine()
        listing = ("ctr", "--namespace=k8s.io", "images", "list", "--quiet")
        return set.intersection(*(set(call_program(engine, "exec", node, *listing).split()) for node in self._nodes))


class _Kind(_ContainerNodesCluster):
    tool = "kind"

    def __init__(self, name: str, nodes: Sequence[str], engine: str) -> None:
        super().__init__(name, nodes)
        self._engine = engine

    def get_build_engine(self) -> str:
        return self._engine

    def _import(self, image: str) -> None:
        # Without this variable, kind looks for the nodes in Docker whenever Docker is installed.
        provider = {"KIND_EXPERIMENTAL_PROVIDER": self._engine}
        self._import_archive(image, ["load", "image-archive", f"--name={self.name}"], provider)


class _K3d(_ContainerNodesCluster):
    tool = "k3d"

    def _import(self, image: str) -> None:
        self._import_archive(image, ["image", "import", f"--cluster={self.name}"])


class _Minikube(LocalCluster):
    tool = "minikube"

    def _query_images(self) -> set[str]:
        try:
            return set(call_program(self.tool, "image", "ls", f"--profile={self.name}").split())
        except ProgramError as error:
            # Its last lines are a box that asks for a bug report.
            reason = re.search(r"Exiting due to .*", error.errors)
            raise ProgramError(
                f"minikube says: {replace_control_characters(reason[0])}" if reason else str(error)
            ) from None

    def _import(self, image: str) -> None:
        self._import_archive(image, ["image", "load", f"--profile={self.name}"])


class _DockerDesktop(LocalCluster):
    """Its nodes read the engine's images: directly with kubeadm, and through a built-in mirror with kind."""

    tool = "docker"

    def __str__(self) -> str:
        return "Docker Desktop's cluster"

    def get_build_engine(self) -> str:
        return self.tool

    def _query_images(self) -> set[str]:
        if "Docker Desktop" not in (system := call_program(self.tool, "info", "--format={{.OperatingSystem}}").strip()):
            raise CliError(
                f"docker is connected to an engine on {system}, whose images {self} cannot use. "
                "Unset DOCKER_HOST, and run: docker context use desktop-linux"
            )
        return set(call_program(self.tool, "images", "--format={{.Repository}}:{{.Tag}}").split())

    def _import(self, image: str) -> None:
        """The build has already put the image there."""


def detect_local_cluster(cluster: ClusterClient) -> LocalCluster | None:
    """Identifies a local cluster by its nodes, because users rename contexts. Returns None for other clusters."""
    try:
        nodes = cluster.items("nodes")
        names = [name_of(node) for node in nodes]
        # Only the context distinguishes Docker Desktop's kind cluster from a user's kind cluster named "desktop".
        if names == [_DESKTOP] or ("desktop-control-plane" in names and cluster.get_context_name() == _DESKTOP):
            return _DockerDesktop(_DESKTOP)
    except ClusterError:
        return None
    for node in nodes:
        provider = node["spec"].get("providerID", "")
        if match := _KIND_PROVIDER.fullmatch(provider):
            return _Kind(match["name"], names, match["engine"])
        if match := _K3D_PROVIDER.fullmatch(provider):
            return _K3d(match["name"], names)
        if profile := labels_of(node).get(_MINIKUBE_PROFILE):
            return _Minikube(profile)
    return None
