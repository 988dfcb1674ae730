"""Tests that a stack keeps its pinned operator when the default moves, and which release setup pins."""

from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from eco2._cli import manifests as checks
from eco2._cli.pin import pin
from eco2._cli.setup.command import apply_fixes
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.setup.releases import choose_operator_releases
from eco2._cli.stack import Stack
from eco2._project.declarations import DEFINITIONS
from eco2._project.offline_run import run_program
from eco2._project.stack_file import CLUSTER, TOPOLOGY, read_stack_file
from infra.library.kubernetes import manifests
from infra.library.kubernetes.default_manifests import DEFAULT_MANIFESTS, NEWEST_TOPOLOGY_OPERATOR, list_former_urls
from infra.library.kubernetes.manifests import Manifest, ManifestError, digest
from infra.library.kubernetes.shared import SHARED
from infra.library.settings.keys import defaults
from tests.common.cli import clusters
from tests.common.clients import ROOT
from tests.common.releases import RELEASES, Release

MOVED = replace(DEFAULT_MANIFESTS[CLUSTER], former_versions=("2.1.0", "2.0.0"))
OLD_URL = MOVED.url_of("2.0.0")
OLD = b"containers:\n- image: operator:2.0.0\n"
NEW = b"kind: New\n"
OWN_OPERATOR = """
from eco2 import Images, Operators
from eco2.infra.library.kubernetes.operators import Operator, topology_operator_args

Operator("topology", topology_operator_args(Operators(), Images()))
"""


@pytest.fixture
def published(monkeypatch: pytest.MonkeyPatch) -> dict[str, bytes]:
    """Gives the cluster operator two earlier defaults, and returns the downloadable files by URL."""
    files = {default.url: NEW for default in DEFAULT_MANIFESTS.values()} | {MOVED.url_of("2.1.0"): b"", OLD_URL: OLD}

    def download(url: str) -> bytes:
        if url not in files:
            raise OSError("unreachable")
        return files[url]

    monkeypatch.setitem(DEFAULT_MANIFESTS, CLUSTER, MOVED)
    monkeypatch.setattr(manifests, "download_manifest", download)
    return files


@pytest.fixture
def stack(tmp_path: Path, pulumi: object) -> Stack:
    return clusters.load_stack(clusters.project(tmp_path / "stack"), "dev")


def pin_again(folder: Path, checksum: str) -> str:
    (folder / "Pulumi.yaml").write_text("name: shop\n")
    (folder / "__main__.py").write_text("from eco2 import RabbitMQ\nRabbitMQ('mq')")
    (folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": {f"eco2:{CLUSTER}Sha256": checksum}}))
    return pin("dev", folder)[f"{CLUSTER}Sha256"]


def chosen_settings(stack: Stack, installed: dict[str, str]) -> dict[str, str]:
    """Returns what setup writes if other stacks have installed these versions, by manifest setting."""
    definitions = [
        clusters.k8s_object(DEFINITIONS[key], annotations={SHARED: f"operator:{version}"})
        for key, version in installed.items()
    ]
    plan = SetupPlan(stack)
    cluster = clusters.kind().with_objects(customresourcedefinitions=definitions)
    apply_fixes(plan, cluster, {"releases": choose_operator_releases})
    return {key.removeprefix("eco2:"): value for key, value in plan.values.items()}


@pytest.mark.older_release
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_default_manifests_of_every_release_are_still_known(release: Release) -> None:
    declared = read_stack_file(release.root / "Pulumi.yaml")["config"]
    for key in declared.keys() & DEFAULT_MANIFESTS.keys():
        url = DEFAULT_MANIFESTS[key].url
        assert url == defaults()[key]
        assert declared[key]["default"] in (url, *list_former_urls(url))


@pytest.mark.parametrize("body", [OLD, NEW])
def test_checksum_selects_the_release(published: dict[str, bytes], tmp_path: Path, body: bytes) -> None:
    assert Manifest(CLUSTER, MOVED.url, digest(body), cache=tmp_path).verified() == body


def test_pinned_release_needs_no_access_to_the_new_default(published: dict[str, bytes], tmp_path: Path) -> None:
    del published[MOVED.url]
    assert checks.find_operator_version(Manifest(CLUSTER, MOVED.url, digest(OLD), cache=tmp_path)) == "2.0.0"


@pytest.mark.parametrize(("url", "body"), [(MOVED.url, b"unknown"), (MOVED.url_of("2.1.0"), OLD)])
def test_other_mismatch_is_refused(published: dict[str, bytes], tmp_path: Path, url: str, body: bytes) -> None:
    with pytest.raises(ManifestError, match="has the checksum"):
        Manifest(CLUSTER, url, digest(body), cache=tmp_path).verified()


def test_pin_upgrades_only_without_a_checksum(published: dict[str, bytes], tmp_path: Path) -> None:
    assert pin_again(tmp_path, digest(OLD)) == digest(OLD)
    assert pin_again(tmp_path, "") == digest(NEW)


def test_pin_does_not_upgrade_when_a_download_fails(published: dict[str, bytes], tmp_path: Path) -> None:
    del published[OLD_URL]
    with pytest.raises(ManifestError, match="unreachable"):
        pin_again(tmp_path, digest(OLD))


def test_setup_follows_the_release_of_another_stack(stack: Stack) -> None:
    assert chosen_settings(stack, {CLUSTER: "2.0.0"})[CLUSTER] == OLD_URL
    assert CLUSTER not in chosen_settings(stack, {CLUSTER: MOVED.version})


@pytest.mark.parametrize("settings", [{CLUSTER: MOVED.url}, {CLUSTER: "own.yaml"}, {f"{CLUSTER}Sha256": "0" * 64}])
def test_setup_keeps_a_chosen_release(stack: Stack, settings: dict[str, str]) -> None:
    assert CLUSTER not in chosen_settings(stack.with_settings(settings), {CLUSTER: "2.0.0"})


def test_setup_upgrades_own_operator_whose_checksum_was_removed(stack: Stack) -> None:
    own = {"type": "kubernetes:apiextensions.k8s.io/v1:CustomResourceDefinition", "id": DEFINITIONS[CLUSTER]}
    assert CLUSTER not in chosen_settings(replace(stack, resources=(own,)), {CLUSTER: "2.0.0"})


def test_setup_follows_a_mirrored_image_of_an_earlier_default(stack: Stack, published: dict[str, bytes]) -> None:
    mirrored = stack.with_settings({"clusterOperatorImage": "mirror.example/operator:2.0.0"})
    assert chosen_settings(mirrored, {})[CLUSTER] == OLD_URL


def test_setup_gives_a_new_stack_the_newest_tested_topology_operator(stack: Stack) -> None:
    version = NEWEST_TOPOLOGY_OPERATOR
    url = DEFAULT_MANIFESTS[TOPOLOGY].url_of(version)
    assert chosen_settings(stack, {}) == {TOPOLOGY: url, "topologyOperatorVersion": version}
    assert f"topology-operator v{version} " in (ROOT / "lab/optional-tools/topology-operator-next/go.mod").read_text()


@pytest.mark.parametrize("broker", ['RabbitMQ("mq")', 'RabbitMQ.existing("mq", namespace="mq")'])
def test_program_with_limits_runs_before_setup_has_chosen_its_operator(tmp_path: Path, broker: str) -> None:
    folder = clusters.project(tmp_path / "shop", "queues")
    program = f'from eco2 import RabbitMQ, Vhost\nVhost("shop", broker={broker}, max_connections=5)\n'
    (folder / "stacks" / "__main__.py").write_text(program)
    assert run_program(folder, "dev", {}, {}).error == ""


def test_setup_keeps_the_default_topology_operator_where_it_is_needed(stack: Stack, tmp_path: Path) -> None:
    assert chosen_settings(stack, {TOPOLOGY: "1.16.0"}) == {}
    assert chosen_settings(stack.with_settings({"topologyOperatorImage": "mirror.example/operator:1"}), {}) == {}
    folder = clusters.project(tmp_path / "shop", "queues")
    (folder / "stacks" / "__main__.py").write_text(OWN_OPERATOR)
    assert chosen_settings(clusters.load_stack(folder, "dev"), {}) == {}
