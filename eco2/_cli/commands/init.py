"""Create a Pulumi project that uses Eco²'s components.

With --app, it adds deployment files to your app's repository, and a Dockerfile if there is none. It overwrites no file,
but extends .gitignore and .dockerignore.
"""

import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from pathlib import Path

from eco2._base.console import say
from eco2._base.paths import EXAMPLES, Checkout

EXAMPLE = "shop --example celery"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "folder", nargs="?", type=Path, default=Path(), help="the project's folder (default: the current folder)"
    )
    help_text = "the template: Eco² itself (the default), a Celery app, a Django project, or a service without Celery"
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--example", choices=EXAMPLES, default="stack", help=help_text)
    help_text = "deploy the Celery app in this folder; pass the value of `celery --app`, such as shop.tasks:app"
    choice.add_argument("--app", type=_parse_app, metavar="MODULE", help=help_text)
    choice.add_argument("--update", action="store_true", help="update a project to this version of Eco²")


def _parse_app(text: str) -> str:
    if not re.fullmatch(r"\w+(\.\w+)*(:\w+)?", text):
        raise ArgumentTypeError(f"expected the value of `celery --app`, such as shop.tasks:app (got {text!r})")
    return text


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._project import celery_requirement, own_app, workflow
    from eco2._project.project import init_project, update_project

    folder = arguments.folder
    app = arguments.app or ""
    example = "celery" if app else arguments.example
    files = update_project(checkout, folder) if arguments.update else init_project(checkout, folder, example, app)
    say("\n".join(str(folder / file) for file in files))
    location = "" if folder.resolve() == Path.cwd() else f", in {folder}"
    if arguments.update:
        sys.stderr.write(f"\nNext{location}: run `pulumi install`, and commit the changes.\n")
        return
    if app:
        sys.stderr.writelines(f"\nwarning: {problem}\n" for problem in celery_requirement.list_unsupported(folder))
        sys.stderr.write(f"\nList your app's queues, processes and stores in {folder / 'stacks' / '__main__.py'}.\n")
    elif example == "stack" and any((folder / name).exists() for name in ("Dockerfile", "pyproject.toml", "manage.py")):
        sys.stderr.write(f"\nThese files deploy Eco²'s own application. {own_app.HINT} instead.\n")
    if (root := workflow.find_repository_root(folder)) != folder.resolve():
        sys.stderr.write(
            f"\nTo use GitHub Actions, move the files in {folder / workflow.FOLDER} to {root / workflow.FOLDER}.\n"
        )
    # Not on stdout, which scripts read as the list of files.
    sys.stderr.write(
        f"\nNext{location}:\n"
        "  eco2 setup --stack dev && eco2 deploy   deploy to the cluster of the current kube context\n"
        "  eco2 lab up                             create a separate test cluster (needs root on Debian) and deploy\n"
    )
