"""Tests what a render learns about its brokers from the files of its last run."""

from pathlib import Path

import pytest

from eco2._cli.render import brokers, directory
from eco2._engine.settings import NO_DIGEST
from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.default_image import DefaultImage
from infra.library.rabbitmq.known_brokers import RENDERED_VARIABLE
from infra.library.rabbitmq.versions import NEWEST_IMAGE

BROKER = {
    "apiVersion": "rabbitmq.com/v1beta1",
    "kind": "RabbitmqCluster",
    "metadata": {"name": "mq", "namespace": "shop"},
    "spec": {"image": "rabbitmq:4.3.8-management"},
}
KEPT = "rabbitmq:4.3.9-management"


def test_rendered_broker_keeps_its_series(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory.sync_directory(tmp_path, {directory.file_name(BROKER, 3): directory.as_yaml(BROKER)})
    rendered = brokers.read_rendered_brokers(tmp_path)
    monkeypatch.setenv(RENDERED_VARIABLE, brokers.to_variables(rendered)[RENDERED_VARIABLE])

    assert (DefaultImage("mq", "shop").image, DefaultImage("added", "shop").image) == (KEPT, NEWEST_IMAGE)
    placeholders = {"rabbitmqImage": NEWEST_IMAGE + NO_DIGEST}
    assert brokers.keep_series(placeholders, rendered) == {"rabbitmqImage": KEPT + NO_DIGEST}


def test_new_folder_needs_the_setting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    variables = brokers.to_variables(brokers.read_rendered_brokers(tmp_path))
    monkeypatch.setenv(RENDERED_VARIABLE, variables[RENDERED_VARIABLE])
    with pytest.raises(SettingsError, match="rabbitmqImage=IMAGE"):
        DefaultImage("mq", "shop")
