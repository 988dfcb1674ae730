"""Tests that setup trusts a StorageClass as encrypted only on evidence or on the user's answer."""

import json
from pathlib import Path
from typing import Any

import pytest

from eco2._base.errors import CliError
from tests.common.cli import clusters
from tests.common.cli.setup import DEV, OPERATOR, OPT_OUT_FLAGS, PROD, User, user

__all__ = ["user"]

RULE = "require-encrypted-volumes"
NEW = f"{PROD} {OPT_OUT_FLAGS}"
WARNS = {"enforcementLevel": "advisory"}


@pytest.fixture(autouse=True)
def _cluster_without_evidence(user: User) -> None:
    user.cluster = clusters.kind(workers=3)


def test_new_prod_trusts_a_class_on_evidence(user: User) -> None:
    user.cluster = clusters.gke()
    assert user.setup(NEW) == 0
    assert user.policies("prod")[RULE] == {"trusted": ["standard-rwo"]}


def test_new_prod_needs_an_answer_and_remembers_it(user: User) -> None:
    before = user.files()
    with pytest.raises(CliError, match=r"StorageClass standard encrypt.* --encrypted-storage yes\|no"):
        user.setup(NEW)
    assert user.files() == before

    left = user.types("yes")
    assert user.setup(NEW) == user.setup("--stack prod") == 0
    assert (list(left), user.policies("prod")[RULE]) == ([], {"trusted": ["standard"]})

    assert user.setup(f"{NEW} --encrypted-storage no") == user.setup("--stack prod") == 0
    assert user.policies("prod")[RULE] == {"trusted": [], **WARNS}

    assert user.setup(f"{NEW} --encrypted-storage yes") == 0
    assert user.policies("prod")[RULE] == {"trusted": ["standard"]}


def test_deployed_prod_keeps_its_policy_and_gets_a_warning(
    user: User, pulumi: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    assert user.setup(f"{NEW} --encrypted-storage yes") == 0
    pulumi.stacks["prod"] = [clusters.namespace_in_state("default")]
    before = user.policies("prod")
    capsys.readouterr()
    user.setup("--stack prod --yes --force")
    assert "warning encryption: Eco² cannot tell" in capsys.readouterr().out
    assert user.policies("prod") == before


def test_dev_is_not_asked_and_trusts_nothing_new(user: User) -> None:
    assert user.setup(DEV) == 0
    assert user.policies()[RULE] == {"trusted": ["gp3"], **WARNS}


def test_templates_trust_in_the_default_class_is_no_answer(user: User, tmp_path: Path) -> None:
    user.folder = clusters.project(tmp_path / "shop", "celery")
    (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
    command = "--stack prod --yes --registry registry.example/me"
    with pytest.raises(CliError, match="--encrypted-storage"):
        user.setup(command)
    assert user.setup(f"{command} --encrypted-storage yes") == user.setup(command) == 0
    assert user.policies("prod")[RULE] == {"trust_default": True}
