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
from infra.library.engine.resource_types import RABBITMQ_CLUSTER
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks
from tests.common.cli.clusters import k8s_object
from tests.common.cli.setup import DEV, DIGEST, OPERATOR, OPT_OUT_FLAGS, PROD, User
from tests.common.cli.setup import user as user

pytestmark = pytest.mark.usefixtures("user")

BROKERS = "rabbitmqclusters.rabbitmq.com"
CLAIM = k8s_object("persistence-eco2-rabbitmq-server-0", "rabbitmq")


def broker_object(image: str, name: str = "eco2-rabbitmq", namespace: str = "rabbitmq") -> Object:
    return k8s_object(name, namespace, spec={"image": image})


def in_state(image: str, name: str = "eco2-rabbitmq") -> Object:
    return {"type": RABBITMQ_CLUSTER, "custom": True, "outputs": broker_object(image, name)}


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


def test_own_images_and_existing_brokers_stay(stack: Stacks) -> None:
    assert not outcome(stack(rabbitmqImage=f"rabbitmq:4.2.9-management@{DIGEST}"))
    assert not outcome(stack(rabbitmqImage=f"mirror.example/rabbitmq:4.3.8-management@{DIGEST}"))
    assert not outcome(replace(stack(), declared={"eco2:rabbitmqImage": "mirror.example/rabbitmq:4.2.9"}))
    assert not outcome(stack(rabbitmqExisting="mq", rabbitmqExistingNamespace="shared"))


def test_image_of_an_earlier_setup_moves_to_the_newest_patch(stack: Stacks) -> None:
    earlier = f"rabbitmq:4.3.8-management@sha256:{'1' * 64}"
    assert outcome(stack(rabbitmqImage=earlier)) == f"rabbitmq:4.3.9-management@{DIGEST}"


def test_image_of_an_option_stays(user: User) -> None:
    assert user.setup(f"{DEV} --image rabbitmqImage=rabbitmq:4.3.8-management") == 0
    assert user.config()["rabbitmqImage"] == f"rabbitmq:4.3.8-management@{DIGEST}"


@pytest.mark.parametrize(("deployed", "planned"), [("4.2.9", "4.2.9"), ("4.3.8", "4.3.9")])
def test_deployed_and_rendered_brokers_keep_their_series(stack: Stacks, deployed: str, planned: str) -> None:
    image = f"rabbitmq:{deployed}-management"
    cluster = clusters.kind().with_objects(persistentvolumeclaims=[CLAIM], **{BROKERS: [broker_object(image)]})
    assert outcome(stack(), cluster) == f"rabbitmq:{planned}-management"
    assert outcome(replace(stack(), resources=(in_state(image),))) == f"rabbitmq:{planned}-management"


def test_brokers_of_different_series_get_no_common_image(stack: Stacks) -> None:
    resources = (in_state("rabbitmq:4.2.9"), in_state("rabbitmq:4.3.8", "second"))
    assert outcome(replace(stack(), resources=resources)).startswith("The brokers run different series")


@pytest.mark.parametrize(
    "objects",
    [
        {"persistentvolumes": [k8s_object("unused"), k8s_object("retained", spec={"claimRef": CLAIM["metadata"]})]},
        {"persistentvolumeclaims": [CLAIM]},
        {BROKERS: [k8s_object("eco2-rabbitmq", "rabbitmq")]},
    ],
)
def test_data_of_an_unknown_series_gets_no_image(stack: Stacks, objects: dict[str, list[Object]]) -> None:
    text = outcome(stack(), clusters.kind().with_objects(**objects))
    assert text.startswith("Setup cannot tell the series from the data of rabbitmq/eco2-rabbitmq")


def test_broker_of_another_name_is_no_obstacle(stack: Stacks) -> None:
    cluster = clusters.kind().with_objects(
        persistentvolumeclaims=[k8s_object("persistence-other-server-0", "rabbitmq")],
        **{BROKERS: [broker_object("rabbitmq:4.2.9", namespace="other")]},
    )
    assert outcome(stack(), cluster) == NEWEST_IMAGE


def test_setup_stops_when_it_cannot_read_the_volumes(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster.forbidden = {"persistentvolumes"}
    assert user.setup(DEV) == 1
    option = f"--image rabbitmqImage={NEWEST_IMAGE}"
    assert option in capsys.readouterr().out
    assert user.setup(f"{DEV} {option}") == 0


def test_unusable_patch_keeps_the_pinned_image(stack: Stacks, monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(reference: Reference) -> None:
        raise NotFound("no such tag")

    earlier = f"rabbitmq:4.3.8-management@{DIGEST}"
    assert outcome(stack(rabbitmqImage=earlier, imagePullPolicy="Never")).startswith("The stack keeps")
    monkeypatch.setattr(image_checks, "fetch_image_info", missing)
    assert outcome(stack(rabbitmqImage=earlier)).startswith("The stack keeps")


def test_project_of_another_release_gets_no_image(stack: Stacks, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(broker, "version_mismatch_warning", lambda *_: "The project requires Eco² 0.1.0")
    assert outcome(stack()).startswith("The project requires another version of Eco²")
