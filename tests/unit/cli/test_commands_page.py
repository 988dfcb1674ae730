import re
import sys

import pytest

from docs._generators import commands
from eco2._cli.main import get_subcommands, parser
from tests.common.cli.commands import list_commands


def test_commands_page_is_up_to_date():
    assert commands.PAGE.read_text("utf-8") == commands.render_page(), "Run `make reference`, and commit the page."


def test_page_does_not_depend_on_the_program_name_or_the_terminal(monkeypatch):
    expected = commands.render_page()
    monkeypatch.setattr(sys, "argv", ["/elsewhere/__main__.py"])
    monkeypatch.setenv("COLUMNS", "30")
    assert commands.render_page() == expected


COMMANDS = {words: command for words, command in list_commands(parser()).items() if not get_subcommands(command)}


@pytest.mark.parametrize("words", COMMANDS)
def test_commands_page_lists_every_option(words):
    options = set(re.findall(r"(?m)^  (--[\w-]+)(?:, | [A-Z{s]|  |$)", COMMANDS[words].format_help()))
    listed = set()
    for section in {words, words.split()[0]}:
        _, heading, rest = commands.PAGE.read_text("utf-8").partition(f"# `eco2 {section}`\n")
        assert heading
        text = rest.partition("\n#")[0]
        listed.update(re.findall(r"(?m)^- `(--[\w-]+)", text.partition("Some actions share")[0]))
        listed.update(re.findall(r"--[\w-]+", text.partition("Shared options:")[2].partition("\n")[0]))
    assert listed == options
