"""Tests how a policy pack's configuration reaches Pulumi."""

from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._project import policy_packs


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_pulumi_gets_no_byte_order_mark(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, encoding: str) -> None:
    monkeypatch.setattr(policy_packs, "get_cache_root", lambda: tmp_path)
    file = tmp_path / "dev.json"
    file.write_text('{"all": "advisory"}', encoding)
    _, option = policy_packs.format_options({tmp_path: file})
    assert Path(option.partition("=")[2]).read_bytes() == b'{"all": "advisory"}'


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b'{\n"all": "advisory",}', ":2: invalid JSON"),
        (b"{\n\n// A comment.\n}", ":3: invalid JSON"),
        (b'{\n"caf\xe9": {}}', " is not UTF-8"),
        (b"[]", " must be a JSON object"),
    ],
)
def test_error_names_the_file_and_cause(tmp_path: Path, content: bytes, message: str) -> None:
    file = tmp_path / "dev.json"
    file.write_bytes(content)
    with pytest.raises(CliError, match=rf"dev\.json{message}"):
        policy_packs.format_options({tmp_path: file})
