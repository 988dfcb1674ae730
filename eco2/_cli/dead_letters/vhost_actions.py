"""Lists, shows and retries the dead letters of a ``Vhost``'s queues."""

import re
from argparse import Namespace
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import islice

from eco2._base.console import say, say_to_stderr
from eco2._base.errors import CliError
from eco2._cli.broker_pod import BrokerPod
from eco2._cli.dead_letters.letter import HEADING, Letter
from eco2._cli.dead_letters.options import VHOST_OPTIONS, select_options
from eco2._cli.dead_letters.session import Session
from eco2._cli.dead_letters.vhosts import DeployedVhost
from eco2._engine.kubectl import ClusterClient
from infra.library.rabbitmq._dead_letters import dead_letter_queue
from infra.library.rabbitmq._queue_defaults import inbound_exchange

_DEFAULT_LIMITS = {"list": 100, "show": 1, "retry": None}
_BATCH = 50
"""How many retries wait for their confirms together. An interruption can duplicate those."""
_AGE_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}
_SOME_STAY = 2


def run_in_vhost(cluster: ClusterClient, vhost: DeployedVhost, arguments: Namespace) -> int:
    """Returns the exit code. Raises ``CliError``."""
    options = select_options(arguments, VHOST_OPTIONS, f"The vhost {vhost.name}")
    limit = options.get("limit", _DEFAULT_LIMITS[arguments.action])
    if limit is not None and limit < 1:
        raise CliError(f"--limit must be at least 1 (got {limit}).")
    max_age = None if arguments.newer_than is None else _parse_age(arguments.newer_than)
    queues = _select_queues(vhost, arguments.queue)
    server = vhost.find_pod(cluster)
    _require_unlimited_deliveries(server, vhost.name, queues)
    targets = _list_targets(server, vhost.name, arguments.to) if arguments.action == "retry" else ()
    with vhost.connect(server) as session:
        letters = islice(_filter_letters(session.read(queues), arguments, max_age), limit)
        if arguments.action == "retry":
            done, left = _retry(session, letters, targets, arguments)
        else:
            done, left = _print_letters(letters, arguments.action), 0
    if not done and not left:
        say_to_stderr(f"The vhost {vhost.name} has no dead letters that match.")
        return int(arguments.action != "list")
    if arguments.action == "retry":
        say(f"Sent again: {done}." if arguments.yes else f"Would send again: {done}. Add --yes to do it.")
    elif arguments.action == "list" and done == limit:
        say_to_stderr(f"These are the first {limit}. Use --limit to see more.")
    return _SOME_STAY if left else 0


def _parse_age(text: str) -> timedelta:
    if not re.fullmatch("[0-9]{1,6}[smhd]", text):
        raise CliError(f"--newer-than must be an age such as 90s, 15m, 6h or 2d (got {text!r}).")
    return timedelta(**{_AGE_UNITS[text[-1]]: int(text[:-1])})


def _select_queues(vhost: DeployedVhost, wanted: str | None) -> list[str]:
    if queues := [queue for queue in vhost.queues if wanted in (None, queue, dead_letter_queue(queue))]:
        return queues
    raise CliError(f"No Vhost declares a dead-letter queue for {wanted!r}. Choose from: {', '.join(vhost.queues)}.")


def _require_unlimited_deliveries(server: BrokerPod, vhost: str, queues: Sequence[str]) -> None:
    """Reading a message counts as a delivery, and a quorum queue drops a message at its delivery limit."""
    listing = server.list_queues(vhost, "effective_policy_definition")
    for name in map(dead_letter_queue, queues):
        if name not in listing:
            raise CliError(f"The vhost {vhost} lacks the queue {name}. Run `eco2 doctor`.")
        if dict(listing[name].get("effective_policy_definition") or ()).get("delivery-limit", 0) >= 0:
            raise CliError(
                f"Reading {name} could delete messages, because the broker does not report a delivery-limit of -1 for "
                "it. Remove that limit from operator policies and dead_letter_policy, and run `eco2 doctor`."
            )


def _list_targets(server: BrokerPod, vhost: str, required: str | None) -> list[str]:
    """Returns the queues whose inbound exchange leads to them and to nothing else."""
    destinations = defaultdict(set)
    bindings = server.list_bindings(vhost)
    for binding in bindings:
        destinations[binding["source_name"]].add((binding["destination_kind"], binding["destination_name"]))
    names = sorted({binding["destination_name"] for binding in bindings})
    targets = [name for name in names if destinations[inbound_exchange(name)] == {("queue", name)}]
    if required is not None and required not in targets:
        raise CliError(f"--to must be one of these queues (got {required!r}): {', '.join(targets)}.")
    return targets


def _filter_letters(letters: Iterator[Letter], arguments: Namespace, max_age: timedelta | None) -> Iterator[Letter]:
    now = datetime.now(UTC)
    wanted = {name: getattr(arguments, name) for name in ("message_id", "reason", "routing_key")}
    for letter in letters:
        is_recent = max_age is None or (letter.died_at is not None and now - letter.died_at < max_age)
        if is_recent and all(value in (None, letter.summary[name]) for name, value in wanted.items()):
            yield letter


def _print_letters(letters: Iterator[Letter], action: str) -> int:
    count = 0
    for count, letter in enumerate(letters, start=1):
        if action == "list" and count == 1:
            say(HEADING)
        say(letter.format_row() if action == "list" else letter.format_details())
    return count


def _retry(
    session: Session, letters: Iterator[Letter], targets: Collection[str], arguments: Namespace
) -> tuple[int, int]:
    """Returns how many letters were sent, and how many stay."""
    outcomes: Counter[bool] = Counter()
    while batch := [(letter, arguments.to or letter.queue) for letter in islice(letters, _BATCH)]:
        moves = [(letter, inbound_exchange(queue)) for letter, queue in batch if queue in targets]
        refused = session.move(moves) if arguments.yes else []
        for letter, queue in batch:
            if queue not in targets:
                problem = f"{inbound_exchange(queue)!r} must lead only to its queue; run `eco2 doctor`, or pass --to"
            else:
                problem = f"{queue} is full or unavailable" if letter in refused else ""
            say(f"{letter.format_row()}  " + (f"stays: {problem}" if problem else f"-> {queue}"))
            outcomes[not problem] += 1
    return outcomes[True], outcomes[False]
