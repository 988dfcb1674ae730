"""Describes which messages each queue stops or starts receiving.

It starts at each exchange whose own routes have changed, and follows them to the queues. The exchanges that only
forward to such an exchange are left out, because they would repeat the same change.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from .key_index import KeyIndex
from .keys import ANY, Keys, format_keys, has_wildcard, list_samples
from .objects import Binding, format_names
from .router import Arrival, Message
from .traffic import Traffic

_BY_KEY = ("direct", "topic")
_TO_ALL = ("fanout", "x-recent-history")
_MOST_STEPS = 20_000
"""How many bindings are followed beyond one exchange. Patterns and headers on a path can multiply."""


class RouteChange(NamedTuple):
    queue: str
    text: str
    """Continues a sentence that starts with the queue."""


class _Feed(NamedTuple):
    """A set of messages. Each condition continues the words "messages that"."""

    keys: Keys
    conditions: frozenset[str] = frozenset()


class RouteComparison:
    def __init__(self, old: Traffic, new: Traffic) -> None:
        self._old = old
        self._new = new
        self.changes: list[RouteChange] = []
        self.incomplete: set[str] = set()
        """The exchanges whose routes were too many to compare in full."""
        for name in sorted({name for side in (old, new) for name in (*side.vhost.bindings, *side.vhost.exchanges)}):
            if _identify_routes(old, name) != _identify_routes(new, name):
                self._compare_exchange(name)
        for name in sorted(old.vhost.queues.keys() & new.vhost.queues.keys()):
            self._compare_dead_letters(name)

    def _compare_exchange(self, exchange: str) -> None:
        old_keys, new_keys = (_list_bound_keys(side, exchange) for side in (self._old, self._new))
        changed = (old_keys ^ new_keys) - {ANY}
        before, after = (self._list_feeds(side, exchange, changed) for side in (self._old, self._new))
        queues = [name for name in sorted({*before, *after}) if not self._come_or_go_together(exchange, name)]
        if not queues and (exchange in self._old.vhost.exchanges) != (exchange in self._new.vhost.exchanges):
            self.incomplete.discard(exchange)
        for queue in queues:
            for feed, text in self._describe_missing(exchange, before[queue], after[queue]):
                is_whole = not feed.conditions and text == _describe_feed(exchange, feed)
                fate = self._describe_fate(Message(exchange, feed.keys)) if is_whole else ""
                self.changes.append(RouteChange(queue, f"no longer receives {text}{fate}"))
            for _, text in self._describe_missing(exchange, after[queue], before[queue]):
                self.changes.append(RouteChange(queue, f"starts receiving {text}"))

    def _come_or_go_together(self, exchange: str, queue: str) -> bool:
        """The routes between two new objects, or two deleted ones, would only repeat their declarations."""
        old, new = ((exchange in side.vhost.exchanges, queue in side.vhost.queues) for side in (self._old, self._new))
        return {old, new} == {(True, True), (False, False)}

    def _list_feeds(self, side: Traffic, exchange: str, changed_keys: Iterable[Keys]) -> Mapping[str, list[_Feed]]:
        """Returns what each queue receives of the messages that are published to the exchange."""
        feeds: dict[str, list[_Feed]] = defaultdict(list)
        visits = [(exchange, _Feed(ANY)), *_list_unrouted(side, exchange, changed_keys)]
        seen = set(visits)
        steps = -len(side.vhost.bindings.get(exchange, ()))
        for name, feed in visits:
            if steps > _MOST_STEPS:
                self.incomplete.add(exchange)
                break
            onward = list(_list_unrouted_rest(side, name, feed))
            for binding, part in _match(side, name, feed):
                steps += 1
                if binding.to_queue:
                    feeds[binding.destination].append(part)
                else:
                    onward.append((binding.destination, part))
            if side.router.skips_overlaps(Message(name, feed.keys)):
                self.incomplete.add(exchange)
            visits += [visit for visit in dict.fromkeys(onward) if visit not in seen]
            seen.update(onward)
        return feeds

    def _describe_missing(
        self, exchange: str, feeds: Sequence[_Feed], others: Sequence[_Feed]
    ) -> Iterator[tuple[_Feed, str]]:
        """Yields the feeds that ``others`` do not cover, each with its description."""
        if not (missing := set(feeds) - set(others)):
            return
        index = KeyIndex((other.keys, other) for other in others)
        for feed in sorted(missing, key=lambda feed: _describe_feed(exchange, feed)):
            shared = {keys for other, keys in index.find(feed.keys) if other.conditions <= feed.conditions}
            if feed.keys not in shared:
                exceptions = f", apart from {format_names(sorted(map(_format_keys, shared)))}" if shared else ""
                yield feed, _describe_feed(exchange, feed) + exceptions
        if index.incomplete:
            self.incomplete.add(exchange)

    def _describe_fate(self, message: Message) -> str:
        """Warns if nobody else gets the messages. An exchange that is gone refuses them instead."""
        vhost = self._new.vhost
        if not vhost.is_complete or message.exchange not in vhost.exchanges or not message.exchange:
            return ""
        route = self._new.route(message)
        is_open = route.is_conditional or route.is_incomplete or route.missing_exchanges or route.missing_queues
        if route.arrivals or is_open:
            return ""
        if kept := vhost.unrouted.get(message.exchange):
            return f". No other declared queue receives them, except {kept} as unrouted messages."
        return ". No other declared queue receives them."

    def _compare_dead_letters(self, sender: str) -> None:
        """A changed binding of the dead-letter exchange is already described at that exchange."""
        sides = [(side, side.vhost.queues[sender]) for side in (self._old, self._new)]
        if len({side.router.dead_letter(Arrival(queue, ANY)) for side, queue in sides}) == 1:
            return
        before, after = ({target.name for target in side.list_dead_letter_targets(queue)} for side, queue in sides)
        for verb, names in (("no longer receives", before - after), ("starts receiving", after - before)):
            self.changes += (RouteChange(name, f"{verb} the dead letters of {sender}") for name in sorted(names))


def _identify_routes(side: Traffic, exchange: str) -> Hashable:
    bindings = frozenset(
        (binding.destination, binding.to_queue, binding.key, _to_json(binding.arguments))
        for binding in side.vhost.bindings.get(exchange, ())
    )
    return bindings, _get_type(side, exchange) if bindings else "", _get_alternate(side, exchange)


def _get_type(side: Traffic, exchange: str) -> str:
    """Returns "" for an exchange that someone else declares."""
    declared = side.vhost.exchanges.get(exchange)
    return declared.routing_type if declared else ""


def _get_alternate(side: Traffic, exchange: str) -> str:
    declared = side.vhost.exchanges.get(exchange)
    return str(side.vhost.settings[declared].get("alternate-exchange", "")) if declared else ""


def _list_bound_keys(side: Traffic, exchange: str) -> set[Keys]:
    bindings = side.vhost.bindings.get(exchange, ()) if _get_type(side, exchange) in _BY_KEY else ()
    return set(map(side.router.get_keys, bindings))


def _match(side: Traffic, exchange: str, feed: _Feed) -> Iterator[tuple[Binding, _Feed]]:
    """Yields the exchange's bindings, each with the part of the feed that it passes on."""
    kind = _get_type(side, exchange)
    if kind in _BY_KEY:
        found = side.router.find_bindings(Message(exchange, feed.keys))
        yield from ((binding, _Feed(keys, feed.conditions)) for binding, keys in found)
        return
    for binding in side.vhost.bindings.get(exchange, ()):
        for conditions in _list_alternatives(binding, kind):
            yield binding, _Feed(feed.keys, feed.conditions.union(conditions))


def _list_alternatives(binding: Binding, kind: str) -> list[Collection[str]]:
    """Returns the sets of conditions under which a binding matches. Only the broker knows how other types match."""
    if kind in _TO_ALL:
        return [()]
    if kind == "headers":
        headers = [f"have the header {name}={_to_json(value)}" for name, value in binding.conditions.items()]
        return [[header] for header in headers] if binding.match_mode.startswith("any") else [headers]
    arguments = f" with the arguments {_to_json(binding.arguments)}" if binding.arguments else ""
    return [[f"{binding.source} selects for the binding key {_to_json(binding.key)}{arguments}"]]


def _list_unrouted_rest(
    side: Traffic, exchange: str, feed: _Feed, unmatched: str = "no binding"
) -> Iterator[tuple[str, _Feed]]:
    """Yields the part of a feed that goes to the alternate exchange, if there is any."""
    if not (alternate := _get_alternate(side, exchange)):
        return
    for sample in list_samples(feed.keys):
        if all(part.conditions != feed.conditions for _, part in _match(side, exchange, feed._replace(keys=sample))):
            is_whole = feed.keys != ANY and not any(_match(side, exchange, feed))
            conditions = () if is_whole else [f"match {unmatched} of {exchange}"]
            yield alternate, _Feed(feed.keys, feed.conditions.union(conditions))
            return


def _list_unrouted(side: Traffic, exchange: str, changed_keys: Iterable[Keys]) -> Iterator[tuple[str, _Feed]]:
    """Names the keys that an alternate exchange gets only on this side of the change."""
    for keys in changed_keys:
        yield from _list_unrouted_rest(side, exchange, _Feed(keys), "no other binding")


def _describe_feed(exchange: str, feed: _Feed) -> str:
    conditions = f" that {' and that '.join(sorted(feed.conditions))}" if feed.conditions else ""
    if feed.keys == ANY:
        return f"{'the' if conditions else 'all'} messages from {exchange}{conditions}"
    noun = "the keys " if has_wildcard(feed.keys) else ""
    return f"{noun}{_format_keys(feed.keys)} from {exchange}{f', in messages{conditions}' if conditions else ''}"


def _format_keys(keys: Keys) -> str:
    """Quotes a key whose spaces, emptiness or literal wildcards would otherwise be misread."""
    text = format_keys(keys)
    is_plain = text and not any(map(str.isspace, text)) and not {"*", "#"}.intersection(keys)
    return text if is_plain else _to_json(text)


def _to_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, sort_keys=True, default=dict)
