"""Checks the files, prints the result, and chooses the exit code."""

import io
import sys
from argparse import Namespace

from eco2._base.console import replace_control_characters, say, say_to_stderr
from eco2._cli.check.acceptance import Acceptances
from eco2._cli.check.inputs import check_inputs
from eco2._cli.check.report import Results, format_report
from eco2._routing.diagram import draw_vhosts
from eco2._routing.files import InputError
from eco2._routing.findings import group_problems
from eco2._routing.series import NEWEST, Series, parse_series

_MISTAKE = 1
_BAD_INPUT = 2


def check_files(arguments: Namespace) -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        # A name can have characters that the output's encoding lacks.
        sys.stdout.reconfigure(errors="backslashreplace")
    try:
        series = _parse_series_option(arguments.rabbitmq)
        accepted = Acceptances.read(arguments.accept, arguments.accept_file)
    except InputError as error:
        say_to_stderr(f"error: {error}")
        return _BAD_INPUT
    results = check_inputs(arguments.files, series)
    has_mistakes = bool(results.vhosts) and _print_results(results, accepted, has_diagram=arguments.diagram)
    for message in results.errors:
        say_to_stderr(f"error: {replace_control_characters(message)}")
    if results.errors:
        return _BAD_INPUT
    return _MISTAKE if has_mistakes else 0


def _parse_series_option(text: str | None) -> Series | None:
    series = parse_series(text or "")
    if text is not None and not series:
        major, minor = NEWEST.series
        raise InputError(f"--rabbitmq is {text!r}, but must be a release series such as {major}.{minor}.")
    return series


def _print_results(results: Results, accepted: Acceptances, *, has_diagram: bool) -> bool:
    """Returns whether a certain mistake remains."""
    findings = group_problems(problem for problem in results.problems if not accepted.covers(problem))
    accepted_count = len(group_problems(filter(accepted.covers, results.problems)))
    results.notes += [f"{text} is accepted, but was not found." for text in accepted.list_unused(results.problems)]
    write = say_to_stderr if has_diagram else say
    for line in format_report(results, findings, accepted_count):
        write(replace_control_characters(line))
    if has_diagram:
        sys.stdout.write(draw_vhosts(results.vhosts))
    return any(finding.is_certain for finding in findings)
