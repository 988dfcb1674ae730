"""Runs `make render` for both stacks, with the real engine and without a cluster."""

import re
from pathlib import Path

import pytest

from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from tests.render.checkers import files, objects
from tests.render.rendering import render, render_with_settings

WAVE = "argocd.argoproj.io/sync-wave"


def contents(directory: Path) -> dict[str, bytes]:
    return {str(file.relative_to(directory)): file.read_bytes() for file in directory.rglob("*") if file.is_file()}


@pytest.mark.long
def test_render_is_reproducible(trees: dict[str, Path], tmp_path: Path) -> None:
    assert render("prod", tmp_path / "again").returncode == 0
    assert contents(tmp_path / "again") == contents(trees["prod"])


@pytest.mark.long
def test_rendered_load_balancer_is_removed_only_on_request(tmp_path: Path) -> None:
    exceptions = ("apiAllowAnonymous=true", "apiAllowPlainHttp=true")
    assert render("dev", tmp_path, "apiServiceType=LoadBalancer", *exceptions).returncode == 0
    before = contents(tmp_path)
    assert "To keep the load balancer" in render("dev", tmp_path).stderr
    assert contents(tmp_path) == before
    assert render("dev", tmp_path, "apiServiceType=ClusterIP").returncode == 0


@pytest.mark.long
@pytest.mark.parametrize("stack", ["dev", "prod"])
def test_rendered_broker_keeps_its_series_without_the_setting(stack: str, tmp_path: Path) -> None:
    assert render(stack, tmp_path, f"rabbitmqImage=rabbitmq:4.3.8-management@sha256:{'1' * 64}").returncode == 0
    assert render_with_settings(stack, tmp_path).returncode == 0
    [broker] = tmp_path.rglob("rabbitmqcluster.*")
    assert "image: rabbitmq:4.3.9-management" in broker.read_text()


def test_each_file_has_one_object_in_its_wave_folder(tree: Path) -> None:
    assert len(files(tree)) > 200
    for file, content in zip(files(tree), objects(tree), strict=True):
        assert file.parent.name == f"wave-{int(content['metadata']['annotations'][WAVE]):02}"


def test_namespaces_and_crds_precede_dependents(tree: Path) -> None:
    all_objects = list(objects(tree))
    wave = {(obj["kind"], obj["metadata"]["name"]): int(obj["metadata"]["annotations"][WAVE]) for obj in all_objects}
    defined = {
        (obj["spec"]["group"], obj["spec"]["names"]["kind"])
        for obj in all_objects
        if obj["kind"] == "CustomResourceDefinition"
    }
    first = {name for (kind, name), number in wave.items() if kind == "CustomResourceDefinition" and number == 0}
    assert len(first) == len(defined)
    for obj in all_objects:
        own_wave = int(obj["metadata"]["annotations"][WAVE])
        if namespace := obj["metadata"].get("namespace"):
            assert wave["Namespace", namespace] < own_wave, obj["metadata"]
        if (obj["apiVersion"].partition("/")[0], obj["kind"]) in defined:
            assert own_wave > 0, obj["metadata"]


def test_dependencies_are_in_earlier_waves(tree: Path) -> None:
    wave = {(obj["kind"], obj["metadata"]["name"]): int(obj["metadata"]["annotations"][WAVE]) for obj in objects(tree)}
    order = [
        ("Deployment", "rabbitmq-cluster-operator"),
        ("RabbitmqCluster", "eco2-rabbitmq"),
        ("Vhost", "eco2"),
        ("Queue", "celery"),
        ("Deployment", "scan-api"),
        ("Deployment", "gateway"),
        ("Service", "scan-api"),
        ("Deployment", "reward-worker"),
    ]
    waves = [wave[entry] for entry in order]
    assert waves == sorted(set(waves)), dict(zip(order, waves, strict=True))


def test_only_prod_has_the_versions_that_setup_chooses(tree: Path) -> None:
    [broker] = tree.rglob("rabbitmqcluster.*")
    [operator] = tree.rglob("deployment.*.messaging-topology-operator.yaml")
    assert (NEWEST_IMAGE in broker.read_text()) == (tree.name == "prod")
    assert (NEWEST_TOPOLOGY_OPERATOR in operator.read_text()) == (tree.name == "prod")


def test_token_is_requested_after_its_service_account(trees: dict[str, Path]) -> None:
    [token] = trees["prod"].rglob("secret.*")
    [account] = trees["prod"].rglob(token.name.replace("secret.", "serviceaccount."))
    assert account.parent < token.parent


def test_user_secrets_have_the_label_that_the_operator_selects(tree: Path) -> None:
    commands = re.findall(r"(?m)^create \S+ \S+-user .*", (tree / "create-secrets.sh").read_text())
    assert len(commands) == len(list(tree.rglob("user.*"))) > 0
    assert all('"rabbitmq.com/topology-operator": "true"' in command for command in commands)


def test_render_omits_secrets_and_pulumi_metadata(tree: Path) -> None:
    for secret in (obj for obj in objects(tree) if obj["kind"] == "Secret"):
        assert secret["type"] == "kubernetes.io/service-account-token"
        assert secret.keys() == {"apiVersion", "kind", "metadata", "type"}
    for file in files(tree):
        assert not re.search(r"pulumi\.com/|from-secrets-env", file.read_text()), file
    assert "REDIS_PASSWORD=\n" in (tree / "secrets.env.example").read_text()


@pytest.mark.long
def test_placeholders_are_listed_until_set(trees: dict[str, Path], tmp_path: Path) -> None:
    for tree in trees.values():
        assert "- `appImage`" in (tree / "README.md").read_text()
    assert render("dev", tmp_path / "set", "appImage=registry.test/eco2:7").returncode == 0
    assert "appImage" not in (tmp_path / "set" / "README.md").read_text()


@pytest.mark.long
def test_render_rejects_unknown_aws_output_and_names_setting(tmp_path: Path) -> None:
    result = render("prod", tmp_path / "out", "elasticacheNodeType=cache.m7g.large")
    assert result.returncode != 0
    assert re.search(r"REDIS_HOST of Deployment scan/scan-api \(from redis, .* elasticacheNodeType", result.stderr)
    assert not (tmp_path / "out").exists()
