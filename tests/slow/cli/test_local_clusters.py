"""Tests setup and doctor on kind, k3d, minikube and Docker Desktop.

tests/containers/test_kind.py runs the real kind.
"""

import io
import json
import re
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from eco2._base import subprocesses
from eco2._base.errors import CliError
from eco2._base.processes import CommandError
from eco2._cli.doctor import command as doctor
from eco2._cli.findings import Finding, Severity
from eco2._cli.images import building
from eco2._cli.images.local import detect_local_cluster
from eco2._cli.images.registry import Reference, RegistryError, RegistryImage
from eco2._cli.preflight import checks
from eco2._cli.preflight import images as image_checks
from eco2._cli.release.images import choose_images, pin_image
from eco2._cli.stack import Stack
from eco2._engine.history import Update
from eco2._engine.kubectl import name_of
from tests.common.cli import clusters
from tests.common.cli.setup import DIGEST, OPERATOR, OPT_OUT_FLAGS, User

APP = r"localhost/eco2-app:app-[0-9a-f]{12}-amd64"
NO_PROFILE = 'X Exiting due to MK_USAGE: loading profile: cluster "{}" does not exist\n* \n╭───╮\n│   │\n╰───╯\n'
"""What minikube 1.38.1 prints, with a smaller box."""


class FakeLocalTools:
    """A fake for the container engines and cluster tools. It rejects unknown commands."""

    def __init__(self, cluster: clusters.FakeCluster, tool: str, name: str, engine: str) -> None:
        self.tool = tool
        self.name = name
        self.engine = engine
        self.nodes = {name_of(node): set[str]() for node in cluster.objects["nodes"]}
        self.installed = {tool, engine}
        self.images: dict[str, set[str]] = {"docker": set(), "podman": set()}
        self.system = "Docker Desktop" if tool == "docker" else "Ubuntu 24.04 LTS"
        self.full: set[str] = set()
        """The nodes whose disk is full."""
        self.built: list[str] = []

    def which(self, program: str, path: str | None = None) -> str | None:
        return program if program in self.installed else None

    def run(self, words: Sequence[str], **_: Any) -> str:
        return self._answer(words, {})

    def call(self, words: Sequence[str], environment: Mapping[str, str], **_: Any) -> int:
        try:
            self._answer(words, environment)
        except CommandError:
            return 1
        return 0

    def _answer(self, words: Sequence[str], variables: Mapping[str, str]) -> str:
        options = dict(word.partition("=")[::2] for word in words if word.startswith("--"))
        plain = [word for word in words if not word.startswith("--")]
        if plain[0] in self.images:
            return self._of_engine(plain[0], plain[1:], options)
        match plain:
            case ["kind", "load", "image-archive", archive]:
                provider = variables.get("KIND_EXPERIMENTAL_PROVIDER") or min(self.installed & set(self.images))
                is_there = (options.get("--name", "kind"), provider) == (self.name, self.engine)
                _require(is_there, "ERROR: no nodes found for cluster")
                _require(self._import(archive), "ERROR: failed to load image")
            case ["k3d", "image", "import", archive]:
                _require(options.get("--cluster", "k3s-default") == self.name, "FATA[0000] failed to get cluster")
                self._import(archive)
            case ["minikube", *_] if (profile := options.get("--profile", "minikube")) != self.name:
                _require(False, NO_PROFILE.format(profile))
            case ["minikube", "image", "load", archive]:
                self._import(archive)
            case ["minikube", "image", "ls"]:
                return "\n".join(set.union(*self.nodes.values()))
            case _:
                raise AssertionError(f"unknown command: {words}")
        return ""

    def _of_engine(self, engine: str, words: list[str], options: Mapping[str, str]) -> str:
        match words:
            case []:
                return f"{engine} version 1"
            case ["version", "{{.Server.Version}}"] if engine == "docker":
                return "1"
            case ["info"]:
                return self.system
            case ["images"]:
                return "\n".join(self.images[engine])
            case ["build", _]:
                _require(Path(options["--file"]).is_file(), "ERROR: failed to read dockerfile")
                tag = options["--tag"]
                self.images[engine].add(tag if engine == "docker" or "/" in tag else f"localhost/{tag}")
                self.built.append(tag)
            case ["save", image]:
                _require(image in self.images[engine], "Error: reference does not exist")
                Path(options["--output"]).write_text(image)
            case ["exec", node, "ctr", "images", "list"]:
                is_there = engine == self.engine and node in self.nodes and self.tool in ("kind", "k3d")
                _require(is_there, f"Error: No such container: {node}")
                return "\n".join(self.nodes[node]) if options.get("--namespace") == "k8s.io" else ""
            case _:
                raise AssertionError(f"unknown command: {engine} {words}")
        return ""

    def _import(self, archive: str) -> bool:
        """Loads the image into the nodes, and returns whether all succeeded.

        Of the three tools, only kind reports that.
        """
        for node in set(self.nodes) - self.full:
            self.nodes[node].add(Path(archive).read_text())
        return not self.full

    def can_start(self, image: str) -> bool:
        if self.tool == "docker":
            return image in self.images["docker"]
        return all(image in images for images in self.nodes.values())


def _require(condition: bool, error: str) -> None:
    if not condition:
        raise CommandError(error, errors=error, code=1)


LAPTOPS = {
    "kind": lambda: (clusters.kind(), "kind", "kind", "docker"),
    "kind on podman": lambda: (clusters.kind("my-shop", "podman", workers=2), "kind", "my-shop", "podman"),
    "kind named desktop": lambda: (clusters.kind("desktop"), "kind", "desktop", "docker"),
    "k3d": lambda: (clusters.k3d("my-server-1"), "k3d", "my-server-1", "docker"),
    "k3d on podman": lambda: (clusters.k3d(), "k3d", "k3s-default", "podman"),
    "minikube": lambda: (clusters.minikube("shop", "amd64"), "minikube", "shop", "docker"),
    "minikube on podman": lambda: (clusters.minikube(processor="amd64"), "minikube", "minikube", "podman"),
    "docker desktop": lambda: (clusters.docker_desktop("kubeadm"), "docker", "", "docker"),
    "docker desktop with kind": lambda: (clusters.docker_desktop("kind"), "docker", "", "docker"),
}
Start = Callable[..., tuple[User, FakeLocalTools]]


def _public(reference: Reference) -> RegistryImage:
    assert reference.host != "localhost", "a loaded image is named after a local registry"
    return RegistryImage(DIGEST, frozenset({"amd64"}))


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pulumi: Any) -> Start:
    def started(which: str = "kind", example: str = "celery") -> tuple[User, FakeLocalTools]:
        cluster, *facts = LAPTOPS[which]()
        user = User(clusters.project(tmp_path / "shop", example), cluster, [], monkeypatch)
        laptop = FakeLocalTools(cluster, *facts)
        (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
        monkeypatch.setattr(Stack, "cluster", lambda _: user.cluster)
        monkeypatch.setattr(shutil, "which", laptop.which)
        monkeypatch.setattr(subprocesses, "run", laptop.run)
        monkeypatch.setattr(subprocesses, "run_in_terminal", laptop.call)
        return user, laptop

    for module in (image_checks, building):
        monkeypatch.setattr(module, "fetch_image_info", _public)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO()))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "phrase")
    for variable in ("PULUMI_CONFIG_PASSPHRASE_FILE", "KIND_EXPERIMENTAL_PROVIDER"):
        monkeypatch.delenv(variable, raising=False)
    return started


def image_findings(user: User, *state: Any, **settings: str) -> dict[str, Finding]:
    stack = clusters.load_stack(user.folder, "dev", *state, **settings)
    return {finding.subject: finding for finding in checks.STACK_CHECKS["images"](stack, user.cluster)}


def test_setup_on_kind_needs_only_confirmation(start: Start, capsys: pytest.CaptureFixture[str]) -> None:
    user, laptop = start("kind", "stack")
    user.types("y")
    assert user.setup("") == 0
    config = user.config()
    assert (config["model"], config["imagePullPolicy"]) == ("builtin", "IfNotPresent")
    assert re.fullmatch(APP, config["appImage"])
    assert laptop.nodes == {"kind-control-plane": {config["appImage"], config["modelImage"]}}
    assert user.policies()["limit-image-registries"] == {"own": ["localhost/eco2-app"]}
    assert capsys.readouterr().out.endswith("Next: pulumi up --stack dev\n")


def test_image_of_the_user_is_kept_and_the_model_is_loaded(start: Start) -> None:
    user, laptop = start("kind", "stack")
    assert user.setup("--yes --app-image eco2-app:1 --set imagePullPolicy=Never --model builtin") == 0
    config = user.config()
    assert (config["appImage"], config["imagePullPolicy"]) == ("eco2-app:1", "Never")
    assert laptop.built == [config["modelImage"]]


@pytest.mark.parametrize("which", LAPTOPS)
def test_celery_project_is_built_and_loaded(start: Start, which: str) -> None:
    user, laptop = start(which)
    assert user.setup("--yes") == 0
    assert laptop.can_start(user.config()["shop:image"])
    assert user.config()["imagePullPolicy"] == "IfNotPresent"
    assert image_findings(user)["shop:image"].state is Severity.OK


def test_kind_on_podman_is_found_although_docker_runs_too(start: Start) -> None:
    user, laptop = start("kind on podman")
    laptop.installed.add("docker")
    assert user.setup("--yes") == 0
    assert laptop.can_start(user.config()["shop:image"])


def test_only_rebuild_loads_changed_code(start: Start) -> None:
    user, laptop = start()
    user.setup("--yes")
    before = user.files()
    first = user.config()["shop:image"]
    assert user.setup("") == user.setup("--rebuild") == 0
    assert (user.files(), laptop.built) == (before, [first])

    (user.folder / "app" / "tasks.py").write_text("")
    assert user.setup("") == 0
    assert image_findings(user)["shop:image"].command == "eco2 setup --stack dev --rebuild"
    assert user.setup("--yes --rebuild") == 0
    assert user.config()["shop:image"] != first
    assert laptop.can_start(user.config()["shop:image"])


def test_missing_node_image_is_reloaded(start: Start) -> None:
    user, laptop = start("k3d")
    user.setup("--yes")
    laptop.nodes["k3d-my-server-1-agent-0"].clear()
    lost = image_findings(user)["shop:image"]
    assert (lost.state, lost.command) == (Severity.FAILED, "eco2 setup --stack dev")
    assert user.setup("--yes") == 0
    assert laptop.can_start(user.config()["shop:image"])


def test_loaded_image_is_replaced_when_the_stack_moves_to_another_cluster(start: Start) -> None:
    user, _ = start()
    user.setup("--yes")
    user.cluster = clusters.bare().with_dns()
    assert image_findings(user)["shop:image"].command.endswith("--registry HOST/PATH")
    with pytest.raises(CliError, match="--registry HOST/PATH"):
        user.setup("--yes")
    assert user.setup("--yes --registry registry.example/me") == 0
    assert user.config()["shop:image"].startswith("registry.example/me/shop:")


@pytest.mark.parametrize(
    ("which", "message"),
    [("kind", "kind failed to copy"), ("k3d", "reported success"), ("minikube", "reported success")],
)
def test_failed_import_is_an_error_whatever_the_exit_code(start: Start, which: str, message: str) -> None:
    user, laptop = start(which)
    laptop.full = {max(laptop.nodes)}
    with pytest.raises(CliError, match=message):
        user.setup("--yes")
    assert "shop:image" not in user.config()


@pytest.mark.parametrize(
    ("which", "fact", "value", "message"),
    [
        ("kind", "installed", {"docker"}, "needs kind .* not on PATH"),
        ("kind", "nodes", {}, "No such container: kind-control-plane.* --registry"),
        ("minikube", "name", "other", 'cluster "shop" does not exist'),
        ("docker desktop", "system", "Ubuntu 24.04 LTS", "docker context use desktop-linux"),
    ],
)
def test_unavailable_image_loader_is_reported_before_build(
    start: Start, which: str, fact: str, value: object, message: str
) -> None:
    user, laptop = start(which)
    setattr(laptop, fact, value)
    with pytest.raises(CliError, match=message):
        user.setup("--yes")
    assert not laptop.built


def test_chosen_pull_policy_is_not_replaced(start: Start) -> None:
    user, _ = start()
    with (user.folder / "Pulumi.dev.yaml").open("a") as file:
        file.write("  eco2:imagePullPolicy: Always\n")
    with pytest.raises(CliError, match="config set --stack dev eco2:imagePullPolicy IfNotPresent"):
        user.setup("--yes")


def test_required_digests_need_registry(start: Start) -> None:
    user, _ = start("kind", "stack")
    with pytest.raises(CliError, match=r"imageDigests.* --registry HOST/PATH, or --model-image$"):
        user.setup(f"--stack prod --yes {OPT_OUT_FLAGS} --app-image registry.example/app:1")


@pytest.mark.parametrize("cluster", [clusters.k3s, clusters.gke, clusters.eks, clusters.autopilot, clusters.bare])
def test_other_clusters_are_not_local(cluster: Callable[[], clusters.FakeCluster]) -> None:
    assert detect_local_cluster(cluster()) is None


@pytest.mark.parametrize(("registry", "warns"), [("localhost:5001", True), ("k3d-registry.localhost:5001", False)])
def test_registry_on_localhost_gets_a_warning(
    start: Start, capsys: pytest.CaptureFixture[str], registry: str, warns: bool
) -> None:
    user, _ = start("k3d")
    assert user.setup(f"--dry-run --registry {registry}") == 0
    output = capsys.readouterr().out
    assert f"push it as {registry}/shop:" in output
    assert "imagePullPolicy" not in output
    assert (f"warning registry: On a node, {registry} is the node itself" in output) == warns


def test_missing_login_and_a_missing_passphrase_are_explained(
    start: Start, pulumi: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    user, _ = start()
    pulumi.is_logged_in = False
    with pytest.raises(CliError, match=r"pulumi login --local .* needs no account"):
        user.setup("--yes")
    pulumi.is_logged_in = True
    user.monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE")
    with pytest.raises(CliError, match="PULUMI_CONFIG_PASSPHRASE"):
        user.setup("--yes")
    assert "eco2 and Pulumi ask for it each time" in capsys.readouterr().err
    assert not pulumi.stacks


def pod(image: str, state: str) -> Any:
    status = {"name": "main", "imageID": "" if state == "waiting" else DIGEST, "state": {state: {}}}
    spec = {"containers": [{"name": "main", "image": image}]}
    return clusters.k8s_object("pod", "shop", spec=spec, status={"containerStatuses": [status]})


def test_doctor_groups_image_warnings_and_skips_running_images(start: Start) -> None:
    def unreachable(reference: Reference) -> RegistryImage:
        raise RegistryError(f"{reference.host} cannot be reached.")

    def warnings() -> list[Finding]:
        findings = doctor.examine_stack(stack, user.cluster, None)
        return [
            finding
            for finding in findings
            if finding.state is Severity.WARNING and re.search("mage|registry", finding.subject)
        ]

    user, _ = start()
    user.setup("--yes")
    mirrored = {"redisImage": "localhost:5001/redis:8"}
    stack = clusters.load_stack(user.folder, "dev", clusters.namespace_in_state("default"), **mirrored)
    user.monkeypatch.setattr(image_checks, "fetch_image_info", unreachable)
    user.monkeypatch.setattr(doctor.snapshot, "take_snapshot", lambda *_: doctor.snapshot.ClusterSnapshot([], None))
    user.monkeypatch.setattr(doctor.deployed, "check_deployment", lambda *_: [])
    registry, images = warnings()
    assert (registry.subject, images.subject) == ("registry", "images")
    assert "clusterOperatorImage, topologyOperatorImage: " in images.text
    assert images.text.count("example.org cannot be reached") == 1

    running = [stack.get(key) for key in image_checks.required_image_keys(stack) if key != "eco2:rabbitmqImage"]
    pods = [*(pod(image, "running") for image in running), pod(stack.get("rabbitmqImage"), "waiting")]
    user.cluster = clusters.kind().with_objects(pods=pods)
    assert [finding.subject for finding in warnings()] == ["rabbitmqImage"]


def test_deploy_builds_for_the_destination_of_the_last_own_image(start: Start) -> None:
    user, laptop = start()
    user.setup("--yes")
    first = Update({"shop:image": user.config()["shop:image"]}, has_succeeded=True, is_rollback=False)
    assert user.setup("--yes --app-image registry.example/other:1") == 0
    stack = clusters.load_stack(user.folder, "dev")
    assert stack.get("shop:image") == f"registry.example/other:1@{DIGEST}"
    with pytest.raises(CliError, match="Pass the image with --image"):
        choose_images(stack, [], None, is_dry_run=False)

    (user.folder / "app" / "tasks.py").write_text("")
    [image] = choose_images(stack, [first], None, is_dry_run=False).values()
    assert image != first.settings["shop:image"]
    assert laptop.can_start(image)


def test_deploy_pins_a_given_image_without_a_dockerfile(start: Start) -> None:
    user, _ = start()
    user.setup("--yes")
    (user.folder / "Dockerfile").unlink()
    settings = pin_image(clusters.load_stack(user.folder, "dev"), "registry.example/shop:2")
    assert settings == {"shop:image": f"registry.example/shop:2@{DIGEST}"}
