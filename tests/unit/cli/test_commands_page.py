import re
import sys

import pytest

from docs._generators import commands
from eco2._cli.main import GROUPS, parser


def test_commands_page_is_up_to_date():
    assert commands.PAGE.read_text("utf-8") == commands.render_page(), "Run `make reference`, and commit the page."


def test_page_does_not_depend_on_the_program_name_or_the_terminal(monkeypatch):
    expected = commands.render_page()
    monkeypatch.setattr(sys, "argv", ["/elsewhere/__main__.py"])
    monkeypatch.setenv("COLUMNS", "30")
    assert commands.render_page() == expected


COMMANDS = [name for names in GROUPS.values() for name in names if name != "dead-letters"]


@pytest.mark.parametrize("words", [*COMMANDS, "dead-letters list", "dead-letters retry"])
def test_commands_page_lists_every_option(words, capsys):
    with pytest.raises(SystemExit):
        parser().parse_args([*words.split(), "--help"])
    options = set(re.findall(r"(?m)^  (--[\w-]+)(?:, | [A-Z{s]|  |$)", capsys.readouterr().out))
    listed = set()
    for section in {words, words.split()[0]}:
        _, heading, rest = commands.render_page().partition(f"# `eco2 {section}`\n")
        assert heading
        listed.update(re.findall(r"(?m)^\| (?:`|<code>)(--[\w-]+)", rest.partition("\n#")[0]))
    assert listed == options
