import subprocess
from pathlib import Path

import pytest

from eco2._cli.render.argocd import build_argocd_application
from tests.common.platforms import needs_git


@needs_git
@pytest.mark.parametrize(
    ("origin", "expected"),
    [
        ("https://user:token@git.example/shop.git", "https://git.example/shop.git"),
        ("git@git.example:shop.git", "git@git.example:shop.git"),
    ],
)
def test_application_names_its_repository_without_credentials(tmp_path: Path, origin: str, expected: str) -> None:
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    subprocess.run(["git", "remote", "add", "origin", origin], cwd=tmp_path, check=True)
    source = build_argocd_application("shop-prod", tmp_path / "deploy" / "prod")["spec"]["source"]
    assert (source["repoURL"], source["path"]) == (expected, "deploy/prod")


def test_application_outside_a_repository_has_a_placeholder(tmp_path: Path) -> None:
    assert build_argocd_application("shop-prod", tmp_path)["spec"]["source"]["repoURL"] == "REPOSITORY_URL"


def test_application_name_is_valid_in_kubernetes(tmp_path: Path) -> None:
    assert build_argocd_application("My_Shop-prod", tmp_path)["metadata"]["name"] == "my-shop-prod"
