import pulumi
import pytest


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Collects the warnings that a program logs."""
    logged: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_: logged.append(message))
    return logged
