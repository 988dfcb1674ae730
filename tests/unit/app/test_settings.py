from collections.abc import Mapping

import pytest
import yaml
from pydantic import ValidationError
from pydantic_settings import BaseSettings

import app.settings
from app.db.database import STATEMENT_SECONDS
from app.settings import ApiSettings, RewardWorkerSettings, ScanWorkerSettings
from tests.common.clients import ROOT

SECRETS = ("RABBITMQ_PASSWORD", "REDIS_PASSWORD")
MODEL = {
    "MODEL_BASE_URL": "https://me:made-up@model.example/v1?key=made-up",
    "MODEL_API_KEY": "sk-made-up-123",
    "MODEL_VISION": "sees",
    "MODEL_ANSWER": "writes",
}


@pytest.mark.parametrize("secret", SECRETS)
def test_api_does_not_start_without_a_secret(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch, secret: str
) -> None:
    monkeypatch.delenv(secret)
    with pytest.raises(ValidationError, match=secret.lower()):
        ApiSettings()


@pytest.fixture
def worker_env(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> pytest.MonkeyPatch:
    """Sets a scan-worker's environment, and returns ``monkeypatch`` for further changes."""
    for name, value in MODEL.items():
        monkeypatch.setenv(name, value)
    return monkeypatch


def test_model_key_is_optional(worker_env: pytest.MonkeyPatch) -> None:
    worker_env.setenv("MODEL_API_KEY", "")
    assert ScanWorkerSettings().model_api_key.get_secret_value() == ""
    worker_env.delenv("MODEL_API_KEY")
    assert ScanWorkerSettings().model_api_key.get_secret_value() == ""


@pytest.mark.parametrize("form", ["{}\r", "\ufeff{}\r\n", " {}\t", '"{}"\r', "'{}'", "“{}”", "{}\u00a0\u200b"])
def test_model_settings_are_trimmed(worker_env: pytest.MonkeyPatch, form: str) -> None:
    plain = ScanWorkerSettings()
    for name, value in MODEL.items():
        worker_env.setenv(name, form.format(value))
    assert ScanWorkerSettings() == plain


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("MODEL_API_KEY", f"made-up{bad}1") for bad in ("\r\n", "\x1b", "é", "키", "\udcff")),
        ("MODEL_BASE_URL", "model.example/?key=made-up"),
    ],
)
def test_invalid_value_is_rejected_without_echo(worker_env: pytest.MonkeyPatch, name: str, value: str) -> None:
    worker_env.setenv(name, value)
    with pytest.raises(ValidationError, match=name.lower()) as refused:
        ScanWorkerSettings()
    assert "made-up" not in str(refused.value)


def test_repr_hides_model_secrets(worker_env: pytest.MonkeyPatch) -> None:
    assert "made-up" not in repr(ScanWorkerSettings())


def test_validation_errors_hide_environment(worker_env: pytest.MonkeyPatch) -> None:
    worker_env.delenv("REDIS_HOST")
    with pytest.raises(ValidationError) as refused:
        ScanWorkerSettings()
    assert "input_value" not in str(refused.value)
    kinds = [kind for kind in vars(app.settings).values() if isinstance(kind, type) and issubclass(kind, BaseSettings)]
    assert [kind for kind in kinds if not kind.model_config.get("hide_input_in_errors")] == [BaseSettings]


def test_repr_hides_api_secrets(environment: Mapping[str, str]) -> None:
    shown = repr(ApiSettings())
    assert not [secret for secret in SECRETS if environment[secret] in shown], "the repr contains a secret"


def test_shutdown_timeout_fits_grace_period(worker_env: pytest.MonkeyPatch) -> None:
    settings = ScanWorkerSettings()
    assert settings.model_timeout_seconds < settings.shutdown_seconds < 90


def test_reward_worker_requires_character_but_not_model(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(ValidationError, match="character_host"):
        RewardWorkerSettings()
    monkeypatch.setenv("CHARACTER_HOST", "character")
    settings = RewardWorkerSettings()
    assert settings.character_timeout_seconds < settings.shutdown_seconds < 90
    assert settings.character_timeout_seconds >= STATEMENT_SECONDS, "a slow database would work for abandoned calls"


def test_stacks_and_compose_have_the_default_model_timeout(environment: Mapping[str, str]) -> None:
    seconds = ApiSettings().model_timeout_seconds
    assert yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]["modelTimeoutSeconds"]["default"] == seconds
    api = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]["scan-api"]
    assert api["environment"]["MODEL_TIMEOUT_SECONDS"] == f"${{MODEL_TIMEOUT_SECONDS:-{seconds:g}}}"
