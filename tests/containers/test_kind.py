"""Tests setup's image builds with the real kind and Docker.

kind's node image cannot be pulled here. Instead, each node is a container that has kind's labels and runs containerd,
which is all that `kind load` uses. It does not run Kubernetes, so the tests supply the Node objects.
"""

import os
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from eco2._base.cache import Cache
from eco2._base.errors import CliError
from eco2._base.paths import get_cache_root
from eco2._base.processes import command_succeeds, run
from eco2._cli.images import building
from eco2._cli.images.local import detect_local_cluster
from eco2._cli.stack import Stack
from lab.builder import conda
from tests.common.cli import clusters
from tests.common.clients import wait_for
from tests.containers.support.docker_engine import Docker, empty_docker

pytestmark = [pytest.mark.privileged, pytest.mark.long]

KIND = conda.Package(
    file="linux-64/kubernetes-kind-0.31.0-ha770c72_0.conda",
    sha256="141b8dc353e84caa5e2d5bcf7ab82f72b984c0f2cd71cb7ba153376843b9a914",
)
NODES = {"shop-control-plane": "control-plane", "shop-worker": "worker"}
CTR = ("ctr", "--namespace=k8s.io")


@pytest.fixture(scope="module")
def docker() -> Iterator[Docker]:
    """Provides an engine, and points the `docker` command at it."""
    kind = conda.ensure_installed(Cache(get_cache_root()), KIND)
    with empty_docker() as engine, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{engine.programs}/usr/bin:{kind}/bin:{os.environ['PATH']}")
        patch.setenv("DOCKER_HOST", f"unix://{engine.folder}/socket")
        patch.setenv("DOCKER_CONFIG", str(engine.folder))
        patch.delenv("DOCKER_CONTEXT", raising=False)
        _create_node_image(engine.folder / "node.tar")
        yield engine


def _create_node_image(archive: Path) -> None:
    """Creates an image that contains only symlinks into /usr, which the nodes mount from this machine."""
    with tarfile.open(archive, "w") as files:
        for link in filter(Path.is_symlink, map(Path, ("/bin", "/lib", "/lib64"))):
            files.add(link)
    run(["docker", "import", "--change=ENV PATH=/programs:/usr/bin", archive, "node"])


@pytest.fixture
def nodes(docker: Docker) -> Iterator[None]:
    mounts = ("--volume=/usr:/usr:ro", "--volume=/run/programs/usr/bin:/programs:ro", "--volume=/var/lib/containerd")
    for name, role in NODES.items():
        labels = ("--label=io.x-k8s.kind.cluster=shop", f"--label=io.x-k8s.kind.role={role}")
        options = ("--detach", f"--name={name}", "--network=none", "--cap-add=SYS_ADMIN", *labels, *mounts)
        run(["docker", "run", *options, "node", "containerd"])
        wait_for("containerd", lambda name=name: command_succeeds(["docker", "exec", name, *CTR, "version"]))
    yield
    run(["docker", "rm", "--force", "--volumes", *NODES])


@pytest.fixture
def shop(tmp_path: Path, docker: Docker) -> Stack:
    """Each test has its own files, and therefore its own image tag."""
    folder = clusters.project(tmp_path / "shop", "celery")
    (folder / "Dockerfile").write_text(f"# {tmp_path.name}\nFROM scratch\nCOPY app /app\n")
    return Stack(name="dev", folder=folder, file=folder / "Pulumi.dev.yaml", is_eco2=False, image_key="shop:image")


def planned_builds(stack: Stack, name: str = "shop") -> list[building.ImageBuild]:
    return building.plan_builds(stack, ["amd64"], local=detect_local_cluster(clusters.kind(name, workers=1)))


@pytest.mark.usefixtures("nodes")
def test_kind_loads_an_image_into_every_node(shop: Stack) -> None:
    assert set(run(["kind", "get", "nodes", "--name=shop"]).split()) == set(NODES)
    if not command_succeeds(["docker", "exec", "--privileged", "shop-worker", "true"]):
        pytest.skip("kind needs `docker exec --privileged`, which this machine refuses")
    [build] = planned_builds(shop)
    image = build.run()
    assert all(image in run(["docker", "exec", node, *CTR, "images", "list", "--quiet"]).split() for node in NODES)


@pytest.mark.usefixtures("nodes")
def test_image_counts_as_loaded_once_every_node_has_it(shop: Stack, docker: Docker, tmp_path: Path) -> None:
    [build] = planned_builds(shop)
    [(words, _)] = build.list_build_steps("docker")
    run(["docker", *words])
    run(["docker", "save", f"--output={tmp_path}/image.tar", build.reference])
    stack = shop.with_settings({build.key: build.reference})
    for node in NODES:
        assert [again.reference for again in planned_builds(stack)] == [build.reference]
        docker.as_root("exec", "--interactive", node, *CTR, "images", "import", "-", stdin=tmp_path / "image.tar")
    assert planned_builds(stack) == []


@pytest.mark.usefixtures("nodes")
def test_kind_load_failure_raises(shop: Stack, capfd: pytest.CaptureFixture[str]) -> None:
    cluster = clusters.bare(clusters.with_provider_id("shop-worker", "kind://docker/absent/shop-worker"))
    [build] = building.plan_builds(shop, ["amd64"], local=detect_local_cluster(cluster))
    with pytest.raises(CliError, match="kind failed to copy"):
        build.run()
    assert 'no nodes found for cluster "absent"' in capfd.readouterr().err


def test_unknown_kind_cluster_is_reported_before_build(shop: Stack) -> None:
    [build] = planned_builds(shop, "elsewhere")
    with pytest.raises(CliError, match=r"the kind cluster elsewhere: .*No such container: elsewhere-control-plane"):
        build.run()
    assert build.reference not in run(["docker", "images", "--format={{.Repository}}:{{.Tag}}"])
