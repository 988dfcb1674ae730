"""Stop the containers. Their data is kept by default."""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--data", choices=("keep", "delete"), default="keep", help="keep or delete the stored data (default: keep)"
    )


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.containers.application import stop_application

    stop_application(checkout, delete_data=arguments.data == "delete")
