import subprocess
import sys
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._cli import commands
from eco2._cli.arguments import split_key_value
from eco2._cli.main import GROUPS, parser
from tests.common.clients import ROOT

COMMANDS = [name for names in GROUPS.values() for name in names]


def test_set_value_may_contain_equals_sign() -> None:
    arguments = parser().parse_args(["up", "--set", "modelBaseUrl=http://x/?a=b", "--set=rabbitmqReplicas=1"])
    assert [split_key_value(text) for text in arguments.set] == [
        ("modelBaseUrl", "http://x/?a=b"),
        ("rabbitmqReplicas", "1"),
    ]


@pytest.mark.parametrize("text", ["rabbitmqReplicas", "=1", ""])
def test_malformed_set_option_is_rejected(text: str) -> None:
    with pytest.raises(CliError, match="KEY=VALUE"):
        split_key_value(text)


def test_every_module_is_a_command_in_one_group() -> None:
    modules = Path(commands.__file__).parent.glob("[a-z]*.py")
    assert sorted(COMMANDS) == sorted(file.stem.replace("_", "-") for file in modules)


@pytest.mark.parametrize("command", COMMANDS)
def test_help_examples_parse(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        parser().parse_args([command, "--help"])
    example = capsys.readouterr().out.partition("example: ")[2].split()
    assert parser().parse_args(example[example.index(command) :]).command == command


def test_help_and_make_run_need_only_standard_library() -> None:
    script = (
        "import eco2._cli.containers.application, lab.teardown, runpy; runpy.run_module('eco2', run_name='__main__')"
    )
    shown = subprocess.check_output([sys.executable, "-S", "-c", script, "--help"], cwd=ROOT, text=True)
    for title, names in GROUPS.items():
        group = shown.partition(f"{title}:\n")[2].partition("\n\n")[0]
        assert tuple(line.split()[0] for line in group.splitlines()) == names


def test_help_ends_with_the_path_of_the_manual() -> None:
    assert Path(parser().format_help().splitlines()[-1].strip()).samefile(ROOT / "docs" / "README.md")
