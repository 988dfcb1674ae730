"""Builds the command line from the modules in ``commands/``, and runs one of them."""

import argparse
import os
import signal
import sys
import tomllib
from collections.abc import Mapping, Sequence
from importlib import import_module, metadata
from pathlib import Path
from types import FrameType, ModuleType

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import terminate_all
from eco2._cli.arguments import print_help_by_default

GROUPS = {
    "Check any RabbitMQ topology": ("check",),
    "Run the application in containers": ("run", "dev", "scan", "stop", "logs", "compose", "accuracy"),
    "Deploy to your own cluster": (
        "init",
        "setup",
        "deploy",
        "rollback",
        "exec",
        "doctor",
        "dead-letters",
        "preview",
        "github-report",
        "github-wait",
        "render",
        "sbom",
    ),
    "Run Kubernetes on this machine": ("lab",),
}
_INTERRUPTED = 130
_PIPE_CLOSED = 141
"""Shells report these codes for SIGINT and SIGPIPE."""


def parser() -> argparse.ArgumentParser:
    """Returns the parser of all commands and their options."""
    own_name = Path(sys.argv[0]).name
    program = "python -m eco2" if own_name.endswith(".py") else own_name
    top = argparse.ArgumentParser(
        prog=program,
        usage="%(prog)s [--help] [--version] COMMAND ...",
        description="Run, deploy and check Eco², or a Celery application of your own.",
        epilog=(
            f"Run `{program} COMMAND --help` for a command's options and an example.\n\n"
            "Messages refer to pages of the manual, such as docs/how-to/upgrade.md. Its index is:\n"
            f"  {Checkout.locate_current().root / 'docs' / 'README.md'}"
        ),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    top.add_argument("--version", action="version", version=f"eco2 {_get_installed_version()}")
    _add_commands(top, f"{__package__}.commands", GROUPS)
    return top


def _add_commands(parent: argparse.ArgumentParser, package: str, groups: Mapping[str, Sequence[str]]) -> None:
    print_help_by_default(parent)
    commands = parent.add_subparsers(metavar="COMMAND", prog=parent.prog, help=argparse.SUPPRESS)
    for title, names in groups.items():
        lines = []
        for name in names:
            module = import_module(f"{package}.{name.replace('-', '_')}")
            _set_up_command(commands.add_parser(name, description=module.__doc__), module)
            lines.append(f"{name:<15}" + str(module.__doc__).partition("\n")[0])
        parent.add_argument_group(title, "\n".join(lines))


def _set_up_command(command: argparse.ArgumentParser, module: ModuleType) -> None:
    if hasattr(module, "COMMANDS"):
        command.usage = "%(prog)s [--help] COMMAND ..."
        command.formatter_class = argparse.RawDescriptionHelpFormatter
        _add_commands(command, module.__name__, {"commands": module.COMMANDS})
        return
    command.epilog = f"example: {command.prog} {getattr(module, 'EXAMPLE', '')}"
    command.set_defaults(run=module.run)
    if hasattr(module, "add_arguments"):
        module.add_arguments(command)


def get_subcommands(command: argparse.ArgumentParser) -> dict[str, argparse.ArgumentParser]:
    """Returns the parsers of a command's direct subcommands, by name."""
    groups = (action for action in command._actions if isinstance(action, argparse._SubParsersAction))
    return next((dict(group.choices) for group in groups), {})


def main(argv: Sequence[str] | None = None) -> int:
    """Runs one command, and returns the exit code."""
    try:
        try:
            return _run_command(_parse_arguments(sys.argv[1:] if argv is None else argv))
        finally:
            sys.stdout.flush()
    except BrokenPipeError:
        # Python flushes both streams again when it exits.
        for stream in (sys.stdout, sys.stderr):
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
        return _PIPE_CLOSED


def _parse_arguments(argv: Sequence[str]) -> argparse.Namespace:
    top = parser()
    name = next(iter(argv), "")
    commands = get_subcommands(top)
    parents = [command for command in commands.values() if name in get_subcommands(command)]
    if parents and name not in commands:
        top.error(f"unknown command {name!r}. Did you mean `{parents[0].prog} {name}`?")
    arguments, unknown = top.parse_known_args(argv)
    if unknown:
        hint = ". Put -- before the command, as in: eco2 exec -- ls -la" if name == "exec" else ""
        commands.get(name, top).error(f"unrecognized arguments: {' '.join(unknown)}{hint}")
    return arguments


def _run_command(arguments: argparse.Namespace) -> int:
    # Windows has no SIGHUP.
    for number in (number for number in signal.Signals if number.name in ("SIGTERM", "SIGHUP")):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _raise_keyboard_interrupt)
    try:
        return arguments.run(Checkout.locate_current(), arguments) or 0
    except CliError as error:
        sys.stderr.write(f"error: {error}\n")
        return 1
    except KeyboardInterrupt:
        sys.stderr.write("interrupted; run the same command again to continue\n")
        return _INTERRUPTED
    finally:
        terminate_all()


def _get_installed_version() -> str:
    project = Checkout.locate_current().root / "pyproject.toml"
    if project.is_file():
        return str(tomllib.loads(project.read_text("utf-8"))["project"]["version"])
    return metadata.version("eco2-async")


def _raise_keyboard_interrupt(number: int, frame: FrameType | None) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
