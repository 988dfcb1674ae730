from collections.abc import Mapping

import pytest
from pydantic import ValidationError
from pydantic_settings import BaseSettings

import app.settings
from app.settings import ApiSettings, RewardWorkerSettings, ScanWorkerSettings

SECRETS = ("RABBITMQ_PASSWORD", "REDIS_PASSWORD")
MODEL = {
    "MODEL_BASE_URL": "https://me:made-up@model.example/v1?key=made-up",
    "MODEL_API_KEY": "sk-made-up-123",
    "MODEL_VISION": "sees",
    "MODEL_ANSWER": "writes",
}


@pytest.mark.parametrize("secret", SECRETS)
def test_the_api_does_not_start_without_a_secret(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch, secret: str
) -> None:
    monkeypatch.delenv(secret)
    with pytest.raises(ValidationError, match=secret.lower()):
        ApiSettings()


@pytest.fixture
def worker(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> pytest.MonkeyPatch:
    """Sets a scan-worker's environment, and returns ``monkeypatch`` for further changes."""
    for name, value in MODEL.items():
        monkeypatch.setenv(name, value)
    return monkeypatch


def test_the_models_key_may_be_empty_or_unset(worker: pytest.MonkeyPatch) -> None:
    worker.setenv("MODEL_API_KEY", "")
    assert ScanWorkerSettings().model_api_key.get_secret_value() == ""
    worker.delenv("MODEL_API_KEY")
    assert ScanWorkerSettings().model_api_key.get_secret_value() == ""


@pytest.mark.parametrize("form", ["{}\r", "\ufeff{}\r\n", " {}\t", '"{}"\r', "'{}'", "“{}”", "{}\u00a0\u200b"])
def test_the_models_settings_are_trimmed(worker: pytest.MonkeyPatch, form: str) -> None:
    plain = ScanWorkerSettings()
    for name, value in MODEL.items():
        worker.setenv(name, form.format(value))
    assert ScanWorkerSettings() == plain


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("MODEL_API_KEY", f"made-up{bad}1") for bad in ("\r\n", "\x1b", "é", "키", "\udcff")),
        ("MODEL_BASE_URL", "model.example/?key=made-up"),
    ],
)
def test_a_useless_value_is_refused_without_being_shown(worker: pytest.MonkeyPatch, name: str, value: str) -> None:
    worker.setenv(name, value)
    with pytest.raises(ValidationError, match=name.lower()) as refused:
        ScanWorkerSettings()
    assert "made-up" not in str(refused.value)


def test_the_models_secrets_do_not_show_in_what_is_printed(worker: pytest.MonkeyPatch) -> None:
    assert "made-up" not in repr(ScanWorkerSettings())


def test_no_process_shows_its_environment_when_a_variable_is_missing(worker: pytest.MonkeyPatch) -> None:
    worker.delenv("REDIS_HOST")
    with pytest.raises(ValidationError) as refused:
        ScanWorkerSettings()
    assert "input_value" not in str(refused.value)
    kinds = [kind for kind in vars(app.settings).values() if isinstance(kind, type) and issubclass(kind, BaseSettings)]
    assert [kind for kind in kinds if not kind.model_config.get("hide_input_in_errors")] == [BaseSettings]


def test_secrets_do_not_show_in_what_is_printed(environment: Mapping[str, str]) -> None:
    shown = repr(ApiSettings())
    assert not [secret for secret in SECRETS if environment[secret] in shown], "a traceback would carry it into the log"


def test_a_worker_finishes_its_steps_before_the_pod_is_killed(worker: pytest.MonkeyPatch) -> None:
    settings = ScanWorkerSettings()
    assert settings.model_timeout_seconds < settings.shutdown_seconds < 90


def test_the_reward_worker_needs_no_model_but_character(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(ValidationError, match="character_host"):
        RewardWorkerSettings()
    monkeypatch.setenv("CHARACTER_HOST", "character")
    settings = RewardWorkerSettings()
    assert settings.character_timeout_seconds < settings.shutdown_seconds < 90
