"""Finds the commands of `eco2`."""

from argparse import ArgumentParser

from eco2._cli.main import get_subcommands


def list_commands(parent: ArgumentParser) -> dict[str, ArgumentParser]:
    """Returns the commands and their subcommands, by the words that follow the parent's name."""
    commands = {}
    for name, command in get_subcommands(parent).items():
        commands[name] = command
        commands |= {f"{name} {words}": subcommand for words, subcommand in list_commands(command).items()}
    return commands
