"""Tests which RabbitMQ image setup gives a stack."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from eco2._cli.images.registry import NotFound, Reference
from eco2._cli.preflight import images as image_checks
from eco2._cli.setup import broker
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine.kubectl import Object
from infra.library.kubernetes.ownership import OWNER
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from infra.library.settings.keys import defaults
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks
from tests.common.cli.clusters import k8s_object
from tests.common.cli.setup import DEV, DIGEST, OPERATOR, OPT_OUT_FLAGS, PROD, User
from tests.common.cli.setup import user as user

pytestmark = pytest.mark.usefixtures("user")

BROKERS = "rabbitmqclusters.rabbitmq.com"
CLAIM = k8s_object("persistence-eco2-rabbitmq-server-0", "rabbitmq")


def outcome(stack: Stack, cluster: clusters.FakeCluster | None = None) -> str:
    """Returns the planned image, or the warning, or ""."""
    plan = SetupPlan(stack)
    warnings = broker.plan_broker_image(plan, cluster or clusters.kind())
    return "".join([*plan.values.values(), *(warning.text for warning in warnings)])


@pytest.mark.parametrize(
    ("example", "words"),
    [("stack", f"{PROD} {OPT_OUT_FLAGS}"), ("celery", "--stack prod --yes --registry registry.example/me")],
)
def test_new_stack_gets_newest_image_with_digest(user: User, tmp_path: Path, example: str, words: str) -> None:
    user.cluster = clusters.gke()
    user.folder = clusters.project(tmp_path / example, example)
    (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
    assert user.setup(words) == 0
    assert user.config("prod")["rabbitmqImage"] == f"{NEWEST_IMAGE}@{DIGEST}"


def test_chosen_deployed_and_existing_brokers_stay(stack: Stacks) -> None:
    assert not outcome(stack(rabbitmqImage=str(defaults()["rabbitmqImage"])))
    assert not outcome(replace(stack(), declared={"eco2:rabbitmqImage": "mirror.example/rabbitmq:4.2.9"}))
    assert not outcome(stack("dev", clusters.namespace_in_state("default")))
    assert not outcome(stack(rabbitmqExisting="mq", rabbitmqExistingNamespace="shared"))


@pytest.mark.parametrize(
    "objects",
    [
        {"persistentvolumes": [k8s_object("unused"), k8s_object("retained", spec={"claimRef": CLAIM["metadata"]})]},
        {"persistentvolumeclaims": [CLAIM]},
        {BROKERS: [k8s_object("eco2-rabbitmq", "rabbitmq")]},
    ],
)
def test_data_outside_the_state_keeps_the_default(stack: Stacks, objects: dict[str, list[Object]]) -> None:
    assert "data in rabbitmq/eco2-rabbitmq" in outcome(stack(), clusters.kind().with_objects(**objects))


@pytest.mark.parametrize(("owner", "is_new"), [("shop/prod", True), ("shop/dev", False), ("", False)])
def test_broker_of_another_stack_is_no_obstacle(stack: Stacks, owner: str, is_new: bool) -> None:
    cluster = clusters.kind().with_objects(
        namespaces=[k8s_object("mq", annotations={OWNER: owner})],
        persistentvolumeclaims=[k8s_object("persistence-mq-server-0", "mq")],
        **{BROKERS: [k8s_object("mq", "mq", {"app.kubernetes.io/part-of": "eco2"})]},
    )
    assert (outcome(stack(example="celery"), cluster) == NEWEST_IMAGE) == is_new
    assert outcome(stack(), cluster) == NEWEST_IMAGE


def test_setup_says_when_it_cannot_read_the_volumes(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster.forbidden = {"persistentvolumes"}
    assert user.setup(DEV) == 0
    assert user.config()["rabbitmqImage"] == f"{defaults()['rabbitmqImage']}@{DIGEST}"
    assert "cannot tell whether the cluster has data" in capsys.readouterr().out


def test_unusable_newest_image_keeps_the_default(stack: Stacks, monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(reference: Reference) -> None:
        raise NotFound("no such tag")

    assert "imagePullPolicy is Never" in outcome(stack(imagePullPolicy="Never"))
    monkeypatch.setattr(image_checks, "fetch_image_info", missing)
    assert "no such tag" in outcome(stack())
    monkeypatch.setattr(broker, "version_mismatch_warning", lambda *_: "The project requires Eco² 0.1.0")
    assert "another version of Eco²" in outcome(stack())
