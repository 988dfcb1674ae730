"""Tests the arguments of the command that erases a user. See also tests/containers."""

import pytest

from app.erasure import main


@pytest.mark.parametrize("words", [[], [""], ["two words"], ["x" * 256], ["one", "two"]])
def test_invalid_arguments_print_usage(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as refused:
        main(words)
    assert refused.value.code == 2
    assert "usage: python -m app.erasure" in capsys.readouterr().err
