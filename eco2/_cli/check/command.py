"""Checks the files, prints the result, and chooses the exit code."""

import io
import sys
from argparse import Namespace

from eco2._base.console import replace_control_characters, say, say_to_stderr
from eco2._cli.check.formats import FORMATS
from eco2._cli.check.inputs import check_inputs
from eco2._cli.check.report import Report
from eco2._cli.check.results import Failure, Results, TooMuchInput
from eco2._routing.acceptance import Acceptances
from eco2._routing.diagram import draw_vhosts
from eco2._routing.files import InputError
from eco2._routing.series import NEWEST
from eco2._routing.versions import parse_rabbitmq_version

_FAILED = 1
_BAD_INPUT = 2


def check_files(arguments: Namespace) -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        # A name can have characters that the output's encoding lacks.
        sys.stdout.reconfigure(errors="backslashreplace")
    report = _make_report(arguments)
    _print_report(report, arguments.format, has_diagram=arguments.diagram)
    if report.results.errors:
        return _BAD_INPUT
    return _FAILED if report.totals["mistakes"] or (arguments.strict and report.records) else 0


def _make_report(arguments: Namespace) -> Report:
    series = parse_rabbitmq_version(arguments.rabbitmq or "")
    try:
        if arguments.rabbitmq is not None and not series:
            example = "{}.{}".format(*NEWEST.series)
            raise InputError(f"--rabbitmq is {arguments.rabbitmq!r}, but must be a release series such as {example}.")
        accepted = Acceptances(arguments.accept, arguments.accept_file)
        results = check_inputs(arguments.files, arguments.exclude, series)
    except (InputError, TooMuchInput) as error:
        return Report(Results(errors=[Failure("", str(error))]), Acceptances())
    return Report(results, accepted, has_chosen_series=bool(series))


def _print_report(report: Report, format_name: str, *, has_diagram: bool) -> None:
    write = say_to_stderr if has_diagram else say
    for line in FORMATS[format_name](report):
        write(line)
    if has_diagram and report.results.vhosts:
        sys.stdout.write(draw_vhosts(report.results.vhosts))
    if format_name == "text":
        for error in report.results.errors:
            say_to_stderr(f"error: {replace_control_characters(str(error))}")
