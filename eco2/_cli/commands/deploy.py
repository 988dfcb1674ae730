"""Build the app's image and release it.

Run `eco2 setup` first. Deploy pushes the image, reports the changes, checks the policies, and runs `pulumi up`. It asks
for confirmation only on a terminal. It stops with the pod's error if a new pod cannot start. After an interruption, run
it again, or roll back.
"""

from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from functools import partial

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_release_options

EXAMPLE = "--stack prod --image ghcr.io/acme/shop:1.4"


def add_arguments(parser: ArgumentParser) -> None:
    add_release_options(parser)
    parser.add_argument("--skip-policies", action="store_true", help="do not check the policies in policies/")
    parser.add_argument("--allow-data-loss", action="store_true", help="accept the loss of data that the report lists")
    parser.add_argument(
        "--require-empty-queues", action="store_true", help="delete only empty queues, even with --allow-data-loss"
    )
    parser.add_argument("--dry-run", action="store_true", help="only report the changes, and push no image")
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--image", help="release this image of the app instead of building it")
    source.add_argument(
        "--keep-image", action="store_true", help="keep the running image, and apply only the program and the settings"
    )
    source.add_argument(
        "--check-drift",
        action="store_true",
        help="change nothing, and fail if the live resources differ from the program with the running image",
    )


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.release import images
    from eco2._cli.release.deploy import check_drift, deploy
    from eco2._cli.release.releases import find_current_release
    from eco2._cli.release.steps import open_for_release
    from eco2._cli.selection import choose_stack, choose_stack_to_change
    from eco2._cli.target import is_in_lab, open_stack
    from eco2._engine.history import read_updates
    from eco2._project import policy_packs, requirements

    if (image := arguments.image) is not None:
        images.check_image_name(image)
    if is_read_only := arguments.dry_run or arguments.check_drift:
        # A read-only role cannot repair the state.
        stack = open_stack(checkout, choose_stack(checkout.folder, arguments.stack), for_update=True)
    else:
        stack = open_for_release(checkout, choose_stack_to_change(checkout.folder, arguments.stack, yes=arguments.yes))
    requirements.install_requirements(stack.folder)
    if not stack.is_deployed:
        stack = stack.with_program()
    updates = read_updates(stack.pulumi)
    packs = {} if arguments.skip_policies else policy_packs.find_packs(stack.folder, stack.name)
    keeps_images = arguments.keep_image or arguments.check_drift
    # A stack whose first update has failed can have queues, and a dry run must still count their messages.
    reports_file_images = arguments.dry_run and not find_current_release(updates)
    chosen = images.find_running_images(stack, updates) if keeps_images and not reports_file_images else {}
    answers = {
        "yes": arguments.yes,
        "allows_data_loss": arguments.allow_data_loss,
        "requires_empty_queues": arguments.require_empty_queues,
        "is_dry_run": arguments.dry_run,
    }
    release: Callable[..., None] = check_drift if arguments.check_drift else partial(deploy, **answers)
    if is_in_lab(checkout, stack.name):
        from lab.lifecycle import prepare_release

        chosen = {images.require_app_image_key(stack): image} if image else chosen
        with prepare_release(checkout, stack.name, chosen, packs, is_read_only=is_read_only) as packs:
            release(stack.with_current_file(), updates, {}, packs)
    else:
        if not keeps_images:
            chosen = images.choose_images(stack, updates, image, is_dry_run=arguments.dry_run)
        release(stack, updates, chosen, packs)
