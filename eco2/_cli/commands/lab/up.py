"""Start or update the lab, and deploy the stack dev or prod.

A folder with a Pulumi.yaml deploys its own program, and any other folder deploys Eco². The lab builds the images and
add-ons that the program needs, including the folder's Dockerfile if the project declares the setting `image`. Without
--stack, a running lab keeps its stack.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.console import say_to_stderr
from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_options, parse_settings

EXAMPLE = "--set workerReplicas=3"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_options(parser)
    parser.add_argument("--no-deploy", action="store_true", help="start only the cluster, without the stack")
    parser.add_argument("--take-over", action="store_true", help="first remove a lab that another folder has started")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.selection import choose_stack_to_change, short_name
    from eco2._project.stack_file import list_stacks
    from lab.lifecycle import UpOptions, start_lab

    # Another stack would replace the running lab, and delete its data.
    running = list_stacks(checkout.scratch) if checkout.environment.exists() else []
    name = short_name(choose_stack_to_change(checkout.folder, arguments.stack or next(iter(running), None)))
    if arguments.stack is None:
        say_to_stderr(f"Using the stack {name} in this folder's lab.")
    values = parse_settings(checkout, arguments.set)
    deploy = not arguments.no_deploy
    start_lab(checkout, UpOptions(stack=name, settings=values, deploy=deploy, take_over=arguments.take_over))
