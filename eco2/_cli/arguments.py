"""Options that several commands share."""

from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Sequence

from eco2._base.errors import CliError
from eco2._base.paths import Checkout


def add_stack_options(parser: ArgumentParser) -> None:
    """Adds the options of a command that has a Pulumi backend of its own."""
    add_stack_name(parser)
    parser.add_argument(
        "--set", action="append", default=[], metavar="KEY=VALUE", help="override a stack setting; can be repeated"
    )


def add_stack_name(parser: ArgumentParser, purpose: str = "the stack to use") -> None:
    help_text = f"{purpose} (default: Pulumi's selected stack, or else dev)"
    parser.add_argument("--stack", type=parse_stack_name, metavar="NAME", help=help_text)


def add_release_options(parser: ArgumentParser) -> None:
    add_stack_name(parser)
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask for confirmation")


def add_api_url(parser: ArgumentParser) -> None:
    help_text = "the API's address (default: the one that `eco2 run` printed); set TOKEN to send an access token"
    parser.add_argument("--url", help=help_text)


def print_help_by_default(parser: ArgumentParser) -> None:
    """Makes a command list its subcommands if the user names none."""
    parser.set_defaults(run=lambda *_: parser.print_help())


def parse_stack_name(text: str) -> str:
    if not text or text.startswith("-"):
        raise ArgumentTypeError("expected the name of a stack, such as dev")
    return text


def parse_settings(checkout: Checkout, texts: Sequence[str]) -> dict[str, str]:
    """Returns the values of ``--set`` by key. Raises ``CliError``."""
    from eco2._engine.settings import parse_overrides
    from eco2._project.project import IMAGE, image_key
    from eco2._project.stack_file import read_stack_file

    schema = read_stack_file(checkout.root / "Pulumi.yaml")["config"]
    pairs = [split_key_value(text) for text in texts]
    if own_image_key := image_key(checkout.project):
        pairs = [(own_image_key if key == IMAGE else key, value) for key, value in pairs]
        schema |= {own_image_key: {}, IMAGE: {}}
    return parse_overrides(pairs, schema)


def split_key_value(text: str) -> tuple[str, str]:
    """Splits ``KEY=VALUE``. Raises ``CliError``."""
    key, equals, value = text.partition("=")
    if not key or not equals:
        raise CliError(f"--set takes KEY=VALUE (got {text!r})")
    return key, value
