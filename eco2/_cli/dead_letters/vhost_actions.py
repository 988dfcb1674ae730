"""Lists, shows, retries and discards the dead letters of a ``Vhost``'s queues.

With ``--limit`` or ``--selection``, a retry reads the whole dead-letter queue.
"""

from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import islice
from operator import attrgetter, itemgetter

from app.deadletters import selection as selecting
from eco2._base.console import replace_control_characters, say, say_to_stderr
from eco2._base.errors import CliError
from eco2._cli.broker_pod import find_ready_pod, list_settings
from eco2._cli.dead_letters.capacity import COLUMNS
from eco2._cli.dead_letters.letter import HEADING, Letter
from eco2._cli.dead_letters.options import (
    CHANGING_ACTIONS,
    INCOMPLETE,
    VHOST_OPTIONS,
    InapplicableOption,
    parse_max_age,
    parse_selection,
    select_options,
    warn_about_unknown_reason,
)
from eco2._cli.dead_letters.session import Session
from eco2._cli.dead_letters.targets import Targets
from eco2._cli.dead_letters.unrouted import holding_queue
from eco2._cli.dead_letters.vhosts import DeployedVhost
from eco2._engine.kubectl import ClusterClient, Object

_DEFAULT_LIMITS = {"list": 100, "show": 1}
_BATCH = 50
"""How many retries wait for their confirms together. An interruption can duplicate those."""
_TOTALS = {"retry": ("Would send again", "Sent again"), "discard": ("Would discard", "Discarded")}


def run_in_vhost(cluster: ClusterClient, vhost: DeployedVhost, arguments: Namespace) -> int:
    """Returns the exit code. Raises ``CliError``."""
    warn_about_unknown_reason(arguments)
    select_options(arguments, VHOST_OPTIONS, f"The vhost {vhost.name}")
    if arguments.limit is not None and arguments.limit < 1:
        raise CliError(f"--limit must be at least 1 (got {arguments.limit}).")
    max_age = parse_max_age(arguments)
    server = find_ready_pod(cluster, vhost.broker)
    listing = server.list_queues(vhost.name, *COLUMNS)
    owners, failed_in = _select_queues(vhost, listing, arguments.queue)
    _require_unlimited_deliveries(listing, vhost.name, owners)
    targets = Targets(server, vhost, listing, arguments.to) if arguments.action == "retry" else None
    with vhost.connect(server, owners) as session:
        letters = _filter_letters(session.read(), arguments, failed_in, max_age)
        try:
            if arguments.action in CHANGING_ACTIONS:
                done, left = _change_letters(session, letters, targets, arguments)
            else:
                done, left = _print_letters(session, letters, arguments), 0
        finally:
            for gap in session.reader.gaps:
                say_to_stderr(f"warning: {gap}")
    if not done and not left:
        if session.reader.gaps:
            return INCOMPLETE
        say_to_stderr(f"The vhost {vhost.name} has no dead letters that match.")
        return int(arguments.action != "list")
    if arguments.action not in CHANGING_ACTIONS:
        return 0
    planned, finished = _TOTALS[arguments.action]
    say(f"{finished}: {done}." if arguments.yes else f"{planned}: {done}. Add --yes to do it.")
    return INCOMPLETE if left or (session.reader.gaps and not arguments.selection) else 0


def _select_queues(
    vhost: DeployedVhost, listing: Mapping[str, Object], wanted: str | None
) -> tuple[Sequence[str], str | None]:
    """Returns the owners of the dead-letter queues to read, and the queue in which a letter must have failed."""
    owners = {holding_queue(owner): owner for owner in vhost.owners}
    if wanted is None:
        return vhost.owners, None
    if wanted in owners:
        return [owners[wanted]], None
    if wanted in vhost.queues:
        return [wanted], wanted
    exchanges = list_settings(listing.get(wanted, {}), "dead-letter-exchange")
    if exchanges:
        # Any other exchange can be bound to any of the dead-letter queues.
        return [owners[exchanges[0]]] if len(exchanges) == 1 and exchanges[0] in owners else vhost.queues, wanted
    raise InapplicableOption(
        f"No Vhost declares a dead-letter queue for {wanted!r}. Choose from: {', '.join(vhost.owners)}."
    )


def _require_unlimited_deliveries(listing: Mapping[str, Object], vhost: str, queues: Sequence[str]) -> None:
    """Reading a message counts as a delivery, and a quorum queue drops a message at its delivery limit."""
    for name in map(holding_queue, queues):
        if name not in listing:
            raise CliError(f"The vhost {vhost} lacks the queue {name}. Run `eco2 doctor`.")
        if dict(listing[name].get("effective_policy_definition") or ()).get("delivery-limit", 0) >= 0:
            raise CliError(
                f"Reading {name} could delete messages, because the broker does not report a delivery-limit of -1 for "
                "it. Remove that limit from operator policies and dead_letter_policy, and run `eco2 doctor`."
            )


def _filter_letters(
    letters: Iterator[Letter], arguments: Namespace, queue: str | None, max_age: timedelta | None
) -> Iterator[Letter]:
    now = datetime.now(UTC)
    wanted = {name: getattr(arguments, name) for name in ("message_id", "reason", "routing_key")} | {"queue": queue}
    for letter in letters:
        is_recent = max_age is None or (letter.died_at is not None and now - letter.died_at < max_age)
        if is_recent and all(value in (None, letter.summary[name]) for name, value in wanted.items()):
            yield letter


def _print_letters(session: Session, letters: Iterator[Letter], arguments: Namespace) -> int:
    limit = arguments.limit or _DEFAULT_LIMITS[arguments.action]
    render: Callable[[Letter], str] = Letter.format_row if arguments.action == "list" else Letter.format_details
    entries = ((letter.key, render(letter)) for letter in letters)
    chosen, notice = selecting.choose_for_listing(entries, itemgetter(0), limit, session.reader.is_rest_large)
    if arguments.action == "list" and chosen:
        say(HEADING)
    for _, text in chosen:
        say(text)
    if arguments.action == "list" and len(chosen) == limit:
        say_to_stderr(f"These are the first {limit}. Use --limit to see more.")
    if notice:
        say_to_stderr(notice)
    return len(chosen)


def _change_letters(
    session: Session, letters: Iterator[Letter], targets: Targets | None, arguments: Namespace
) -> tuple[int, int]:
    """Returns how many letters were sent, or without ``targets`` discarded, and how many stay."""
    letters = _apply_limit(session, letters, arguments)
    keys = []
    left = 0
    while batch := list(islice(letters, _BATCH)):
        if targets:
            left += _retry(session, batch, targets, arguments)
        else:
            _discard(session, batch, arguments)
        keys += [letter.key for letter in batch]
    if keys and not arguments.yes and not arguments.selection:
        say_to_stderr(selecting.describe_dry_run(keys))
    return len(keys) - left, left


def _apply_limit(session: Session, letters: Iterator[Letter], arguments: Namespace) -> Iterator[Letter]:
    selection = parse_selection(arguments)
    if (limit := selection.count if selection else arguments.limit) is None:
        return letters
    chosen = selecting.choose_oldest(letters, attrgetter("key"), limit)
    if arguments.yes or selection:
        try:
            selecting.require_same_as_dry_run([letter.key for letter in chosen], selection, session.reader.gaps)
        except selecting.SelectionError as error:
            raise CliError(str(error)) from None
    return iter(chosen)


def _discard(session: Session, batch: Sequence[Letter], arguments: Namespace) -> None:
    for letter in batch:
        # Print first, so that an interruption deletes no letter that the output lacks.
        say(f"{letter.format_row()}  -> discard")
        if arguments.yes:
            session.delete(letter)


def _retry(session: Session, batch: Sequence[Letter], targets: Targets, arguments: Namespace) -> int:
    """Returns how many letters stay."""
    routes = [(letter, targets.find_route(letter)) for letter in batch]
    for queue, letter in {queue: letter for letter, route in routes for queue in route.queues}.items():
        # A dry run sends nothing, so a second count would forget what it has planned.
        if (capacity := targets.capacities.get(queue)) and (arguments.yes or not capacity.is_measured):
            capacity.update(session.count(queue)[0], letter.size)
    plans = [(letter, route, route.problem or targets.reserve(letter, route)) for letter, route in routes]
    moves = [(letter, route.exchange) for letter, route, problem in plans if not problem]
    refused = session.move(moves) if arguments.yes else []
    for letter, route, problem in plans:
        problem = f"{' or '.join(route.queues)} is full or unavailable" if letter in refused else problem
        outcome = f"stays: {problem}" if problem else f"-> {', '.join(route.queues)}"
        say(f"{letter.format_row()}  {replace_control_characters(outcome)}")
    return len(batch) - len(moves) + len(refused)
