import pkgutil
import re
import subprocess
import sys
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import FOLDER, Checkout
from eco2._cli import commands
from eco2._cli.arguments import split_key_value
from eco2._cli.main import GROUPS, main, parser
from tests.common import manual
from tests.common.cli.commands import list_commands
from tests.common.clients import ROOT

COMMANDS = list_commands(parser())


def test_set_value_may_contain_equals_sign() -> None:
    arguments = parser().parse_args(["lab", "up", "--set", "modelBaseUrl=http://x/?a=b", "--set=rabbitmqReplicas=1"])
    assert [split_key_value(text) for text in arguments.set] == [
        ("modelBaseUrl", "http://x/?a=b"),
        ("rabbitmqReplicas", "1"),
    ]


@pytest.mark.parametrize("text", ["rabbitmqReplicas", "=1", ""])
def test_malformed_set_option_is_rejected(text: str) -> None:
    with pytest.raises(CliError, match="KEY=VALUE"):
        split_key_value(text)


def test_every_module_is_a_command() -> None:
    modules = pkgutil.walk_packages(commands.__path__, f"{commands.__name__}.")
    names = {module.name.removeprefix(f"{commands.__name__}.") for module in modules}
    assert {name.replace("_", "-").replace(".", " ") for name in names} <= set(COMMANDS)


@pytest.mark.parametrize("words", [words for words, command in COMMANDS.items() if command.epilog])
def test_help_examples_parse(words: str) -> None:
    command = COMMANDS[words]
    example = str(command.epilog).removeprefix(f"example: {command.prog}")
    assert parser().parse_args(f"{words} {example}".split()).run.__module__.startswith(commands.__name__)


@pytest.mark.parametrize("words", COMMANDS)
def test_help_starts_with_at_most_60_words(words: str) -> None:
    assert 0 < len((COMMANDS[words].description or "").split()) <= 60


@pytest.mark.parametrize(("words", "listed"), [("", "deploy"), ("lab", "down"), ("dead-letters", "retry")])
def test_command_without_its_subcommand_lists_them(words: str, listed: str, capsys: pytest.CaptureFixture[str]) -> None:
    arguments = parser().parse_args(words.split())
    assert not arguments.run(Checkout(ROOT), arguments)
    assert re.search(rf"(?m)^ +{listed}  ", capsys.readouterr().out)


@pytest.mark.parametrize(("typed", "meant"), [("status", "lab status"), ("retry", "dead-letters retry")])
def test_subcommand_without_its_parent_is_refused_with_a_hint(
    typed: str, meant: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="2"):
        main([typed])
    assert f" {meant}`?" in capsys.readouterr().err


def test_unknown_option_is_refused_with_the_options_of_its_command(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["render", "--out=objects", "--unknown"])
    assert re.search(r"(?s)--config-file.*unrecognized arguments: --unknown", capsys.readouterr().err)


@pytest.mark.parametrize("words", ["doctor", "preview", "dead-letters list"])
def test_missing_environment_is_reported_in_one_line(words: str, tmp_path: Path) -> None:
    command = [sys.executable, "-S", "-m", "eco2", *words.split()]
    done = subprocess.run(command, cwd=ROOT, env={FOLDER: str(tmp_path)}, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.fullmatch(r"error: this command needs the Python module .*`make install`.*\n", done.stderr)


def test_make_help_lists_every_target_that_the_manual_shows() -> None:
    shown = subprocess.check_output(["make", "--no-print-directory", "help"], cwd=ROOT, text=True)
    typed = (re.search(r"\bmake ([a-z][a-z-]*)", command) for command in manual.matching(manual.MAKE))
    assert {found[1] for found in typed if found} - {"help"} <= set(re.findall(r"(?m)^  ([a-z-]+) ", shown))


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
