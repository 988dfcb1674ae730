"""The public manifest linters report no findings for either stack."""

from pathlib import Path

import pytest

from tests.render.checkers import CHECKOV_SKIPS, KUBE_SCORE_SKIPS, checkov, kube_score, kubeconform
from tests.render.schemas import LOCATION, write_schemas


def test_manifests_match_their_schemas(tree: Path, tmp_path: Path) -> None:
    write_schemas(tree, tmp_path)
    assert kubeconform(tree, f"{tmp_path}/{LOCATION}") == []


def test_kubeconform_detects_unknown_field(trees: dict[str, Path], tmp_path: Path) -> None:
    tree = trees["dev"]
    write_schemas(tree, tmp_path)
    wrong = tmp_path / "wrong"
    wrong.mkdir()
    for number, file in enumerate(("service.scan.scan-api.yaml", "queue.rabbitmq.celery.yaml")):
        (found,) = tree.rglob(file)
        (wrong / f"{number}.yaml").write_text(found.read_text().replace("\nspec:\n", "\nspec:\n  portz: []\n"))
    assert len(kubeconform(wrong, f"{tmp_path}/{LOCATION}")) == 2


def test_kube_score_finds_nothing_critical(tree: Path) -> None:
    assert kube_score(tree, KUBE_SCORE_SKIPS) == []


@pytest.mark.long
def test_checkov_finds_nothing(tree: Path) -> None:
    assert checkov(tree, CHECKOV_SKIPS) == []
