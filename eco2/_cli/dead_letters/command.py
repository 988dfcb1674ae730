"""Chooses the app or the vhost whose dead letters the user means."""

import os
from argparse import Namespace

from eco2._base.console import say_to_stderr
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, read_environment
from eco2._cli.dead_letters.apps import list_workers, run_in_app
from eco2._cli.dead_letters.options import check_options, warn_about_unknown_reason
from eco2._cli.dead_letters.vhost_actions import run_in_vhost
from eco2._cli.dead_letters.vhosts import choose_vhost, list_vhosts
from eco2._cli.stack import Stack, read_stack_files
from eco2._cli.target import format_command, open_stack
from eco2._engine.clusters import SETTINGS
from eco2._engine.kubectl import ClusterClient, Object, namespaced_name


def run_action(checkout: Checkout, arguments: Namespace) -> int:
    """Returns the exit code. Raises ``CliError``."""
    check_options(arguments)
    wants_vhost = arguments.vhost is not None or arguments.broker is not None
    if wants_vhost and arguments.app is not None:
        raise CliError("--app cannot be combined with --vhost or --broker.")
    cluster, stack = _open_cluster(checkout, arguments.stack)
    if not wants_vhost and (workers := list_workers(_list_objects(cluster, stack, "Deployment", "deployments"))):
        return run_in_app(cluster, workers, arguments)
    if vhosts := list_vhosts(_list_bindings(cluster, stack)):
        warn_about_unknown_reason(arguments)
        name = arguments.vhost if wants_vhost else arguments.app
        return run_in_vhost(cluster, choose_vhost(vhosts, name, arguments.broker), arguments)
    missing = "no Vhost" if wants_vhost else "neither Eco², a CeleryApp nor a Vhost"
    place = f"the stack {stack.name}" if stack else f"the context {cluster.get_context_name()}"
    raise CliError(f"Found {missing} with dead-letter queues in {place}. Check --stack.")


def _open_cluster(checkout: Checkout, stack_name: str | None) -> tuple[ClusterClient, Stack | None]:
    if stack_name is None and checkout.environment.exists():
        os.environ.update(read_environment(checkout))
        return ClusterClient(), None
    if not (stack_name := stack_name or _find_default_stack(checkout)):
        return ClusterClient(), None
    stack = open_stack(checkout, stack_name, prefers_lab=False)
    if not stack.is_deployed:
        raise CliError(f"The stack {stack_name} is not deployed. Run: {format_command('deploy', stack)}")
    return stack.cluster(), stack


def _find_default_stack(checkout: Checkout) -> str | None:
    """Returns dev if it is tied to a cluster. The other commands use that stack, whichever context is current."""
    if not any((folder / "Pulumi.yaml").is_file() for folder in (checkout.folder, *checkout.folder.parents)):
        return None
    stack = read_stack_files(checkout.folder, "dev")
    if not any(stack.has_setting(f"kubernetes:{key}") for key in SETTINGS):
        return None
    say_to_stderr("Using the stack dev. For another stack, add --stack NAME.")
    return stack.name


def _list_objects(cluster: ClusterClient, stack: Stack | None, kind: str, resource: str) -> list[Object]:
    """Searches the namespaces in which the stack has objects of this kind, or without a stack, all namespaces."""
    namespaces = sorted({path.partition("/")[0] for path in stack.list_object_names(kind)}) if stack else [""]
    return [obj for namespace in namespaces for obj in cluster.items(resource, namespace)]


def _list_bindings(cluster: ClusterClient, stack: Stack | None) -> list[Object]:
    """Leaves out the bindings of other stacks, which share the broker's namespace."""
    bindings = _list_objects(cluster, stack, "Binding", "bindings.rabbitmq.com")
    if stack is None:
        return bindings
    own = set(stack.list_object_names("Binding"))
    return [binding for binding in bindings if namespaced_name(binding) in own]
