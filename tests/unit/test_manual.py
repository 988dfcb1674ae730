"""Tests that each command in the docs is either run by a test or exempted with a reason."""

import re
import subprocess

from tests.common import manual, upgrade_steps
from tests.common.clients import ROOT

WITHOUT_CONTEXT = r"\bkubectl (?!--context |config )"
UNTESTED_MESSAGE = """
No test runs these commands as they are printed:
{commands}
If a command changes nothing, make READ_ONLY in tests/common/manual.py match it.
Otherwise, run it in a test exactly as printed, for example with the `docs_reader` fixture of tests/cluster.
If it cannot run here, add it to EXEMPT in tests/common/manual.py, with the reason."""


def test_documented_commands_are_tested_or_exempted() -> None:
    typed = set(manual.string_literals())
    known = (*manual.AUTO_TESTED, *map(re.compile, manual.EXEMPT))
    unknown = [
        f"  {page}: {command}"
        for command, page in manual.documented_commands().items()
        if command not in typed and not any(pattern.match(command) for pattern in known)
    ]
    assert not unknown, UNTESTED_MESSAGE.format(commands="\n".join(unknown))


def test_each_placeholder_in_automatically_tested_commands_has_a_value() -> None:
    values = manual.placeholder_values(scan="a-scan", pod="a-pod") | {"STACK": "dev"}
    commands = [*manual.matching(manual.READ_ONLY), *manual.matching(manual.FORWARDS)]
    filled = [manual.fill_placeholders(command, values) for command in commands]
    assert "kubectl -n scan describe pod a-pod" in filled


def test_kubectl_commands_have_the_context_that_their_page_defines() -> None:
    problems = []
    for page in manual.PAGES:
        commands = manual.printed_commands_in(page.read_text())
        problems += [f"{page.name}: {command}" for command in commands if re.search(WITHOUT_CONTEXT, command)]
        is_defined = any(command.startswith("CONTEXT=") for command in commands)
        if not is_defined and any(manual.CONTEXT_OPTION in command for command in commands):
            problems.append(f"{page.name} lacks {manual.SET_CONTEXT}")
    assert problems == []


def test_django_tutorial_shows_the_program_that_eco2_init_writes() -> None:
    program = (ROOT / "examples" / "django" / "stacks" / "__main__.py").read_text().partition('"""\n\n')[2]
    assert f"```python\n{program}```" in (ROOT / "docs" / "tutorials" / "celery-app.md").read_text()


def test_upgrade_steps_are_one_ordered_list_of_at_most_600_words() -> None:
    steps = upgrade_steps.read_list()
    assert len(steps.split()) <= 600
    numbers = [int(number) for number in re.findall(r"(?m)^(\d+)\. ", steps)]
    assert numbers == list(range(1, max(numbers) + 1))


def test_commands_are_found_in_code_blocks_inside_lists() -> None:
    page = "1. Start:\n\n    ```console\n    $ make run  # waits\n    ready\n    ```\n\n2. Run `make stop`.\n"
    assert manual.commands_in(page) == ["make run", "make stop"]


def test_documented_make_targets_exist() -> None:
    for command in manual.matching(manual.MAKE):
        dry = command.replace("make ", "make --dry-run ", 1)
        result = subprocess.run(["bash", "-c", dry], cwd=ROOT, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{command}: {result.stderr}"
        missing = [file for file in re.findall(r"tests/\w+/test_\w+\.py", result.stdout) if not (ROOT / file).exists()]
        assert not missing, f"{command} uses unknown targets: {missing}"


def test_render_without_a_folder_names_its_variable() -> None:
    words = ["make", "--old-file=.venv/deployable", "render", "STACK=prod"]
    result = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode != 0
    assert "make render STACK=prod OUT=dir" in result.stderr
