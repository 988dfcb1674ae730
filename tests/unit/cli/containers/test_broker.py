"""Tests how `make run` chooses the broker's image, and checks it against the feature flags in its data."""

from types import SimpleNamespace
from typing import Any

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers.broker import check_data, choose_official_image
from eco2._cli.containers.variables import read_variables
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from tests.common.clients import ROOT

FLAGS_4_0 = "[classic_mirrored_queue_version,\n 'rabbitmq_4.0.0',restart_streams]."
FLAGS_4_2 = "['rabbitmq_4.2.0','rabbitmq_4.0.0',\n 'rabbitmq_4.1.0',restart_streams]."
WITH_KHEPRI = FLAGS_4_2.replace("[", "[khepri_db,")
FLAGS_4_3 = WITH_KHEPRI.replace("[", "['rabbitmq_4.3.0',")
NEWEST = f"docker.io/{NEWEST_IMAGE}"
NEWEST_4_2 = "docker.io/rabbitmq:4.2.9-management"
NEWEST_4_3 = "docker.io/rabbitmq:4.3.9-management"
EARLIER_PATCH = "docker.io/rabbitmq:4.3.1-management"
CHOSEN_EARLIER = f"RABBITMQ_IMAGE={EARLIER_PATCH}\nECO2_CHOSEN_RABBITMQ_IMAGE={EARLIER_PATCH}\n"


def lacks_flags(image: str, flags: str) -> bool:
    compose: Any = SimpleNamespace(read=lambda *_: f"version={image}\n{flags}", checkout=Checkout.locate_current())
    return check_data(compose)


@pytest.mark.parametrize(
    ("flags", "wanted"), [("", False), (FLAGS_4_0, True), (FLAGS_4_2, True), (WITH_KHEPRI, False)], ids=range(4)
)
def test_missing_feature_flags_are_detected(flags: str, wanted: bool) -> None:
    assert lacks_flags("4.2.9", flags) == wanted


@pytest.mark.parametrize(
    ("image", "flags", "sentence"),
    [("4.3.6", FLAGS_4_0, "newest 4.2.x first"), ("4.1.1", WITH_KHEPRI, "cannot go back"), ("4.2.6", "", "Use 4.2.7")],
    ids=["jump", "back", "ruled out"],
)
def test_incompatible_broker_image_is_rejected(image: str, flags: str, sentence: str) -> None:
    with pytest.raises(CliError, match=sentence):
        lacks_flags(image, flags)


def test_image_with_unknown_version_is_allowed() -> None:
    assert lacks_flags("", FLAGS_4_2)


def choose_image(folder, stored: str, flags: str | None) -> str | None:
    """Returns the image in ``.env`` afterwards. ``flags`` is None if the project has no volume."""
    file = folder / ".env"
    file.write_text(f"API_PORT=8001\n{stored}")
    outputs = {"volume": "other_rabbitmq" if flags is None else "shop_rabbitmq", "run": flags}
    compose: Any = SimpleNamespace(
        run_engine=lambda command, *_: outputs[command],
        checkout=SimpleNamespace(folder=folder, root=ROOT),
        compose_variables={"COMPOSE_PROJECT_NAME": "shop"},
    )
    choose_official_image(compose)
    assert read_variables(file)["API_PORT"] == "8001"
    return read_variables(file).get("RABBITMQ_IMAGE")


@pytest.mark.parametrize(
    ("stored", "flags", "expected"),
    [
        pytest.param("", None, NEWEST, id="new volume"),
        pytest.param("", "no-data", NEWEST, id="empty volume"),
        pytest.param(CHOSEN_EARLIER, None, NEWEST, id="deleted volume"),
        pytest.param("", WITH_KHEPRI, NEWEST_4_2, id="volume of an earlier release"),
        pytest.param("", FLAGS_4_0, "docker.io/rabbitmq:4.0-management", id="volume of the first release"),
        pytest.param("", FLAGS_4_3, NEWEST_4_3, id="deleted choice"),
        pytest.param("", FLAGS_4_3.replace("[", "['rabbitmq_4.4.0',"), NEWEST, id="newest series"),
        pytest.param(CHOSEN_EARLIER, FLAGS_4_3, NEWEST_4_3, id="new patch release"),
        pytest.param(CHOSEN_EARLIER, "", NEWEST_4_3, id="interrupted first start"),
        pytest.param(CHOSEN_EARLIER, WITH_KHEPRI, NEWEST_4_2, id="restored older volume"),
        pytest.param("RABBITMQ_IMAGE=mirror/mq:4.2.9", None, "mirror/mq:4.2.9", id="user's image"),
        pytest.param(f"{CHOSEN_EARLIER}RABBITMQ_IMAGE=mq:4.4.1", FLAGS_4_3, "mq:4.4.1", id="user's upgrade"),
    ],
)
def test_official_image_follows_the_volume(stored, flags, expected, tmp_path, monkeypatch) -> None:
    monkeypatch.delenv("RABBITMQ_IMAGE", raising=False)
    assert choose_image(tmp_path, stored, flags) == expected


def test_volume_of_an_unknown_series_needs_the_variable(tmp_path, monkeypatch) -> None:
    monkeypatch.delenv("RABBITMQ_IMAGE", raising=False)
    with pytest.raises(CliError, match="Set RABBITMQ_IMAGE"):
        choose_image(tmp_path, "", "")


def test_image_from_the_environment_is_not_stored(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("RABBITMQ_IMAGE", "mirror/mq:4.2.9")
    assert choose_image(tmp_path, "", None) is None
