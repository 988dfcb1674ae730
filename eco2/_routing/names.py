"""Reads the purpose of a queue or an exchange from its name, where the declarations do not show it.

Only a name tells a delay queue from a work queue with a TTL. A retry queue to which consumers publish must have
``retry`` in its name, or start with its work queue's name.
"""

import re
from functools import lru_cache

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+|[^\W\d_A-Za-z]+")
_DEAD_LETTER_WORDS = {"dlx", "dlq", "dle", "dead", "deadletter", "deadletters"}
_FAILURE_WORDS = _DEAD_LETTER_WORDS | {
    *("error", "errors", "fail", "failed", "failure", "failures", "poison", "rejected", "expired"),
    *("parked", "parking", "archive", "alternate", "unrouted", "unroutable"),
}
_DELAY_WORDS = {
    *("delay", "delayed", "delays", "wait", "waiting", "retry", "retries", "backoff"),
    *("later", "deferred", "schedule", "scheduled", "timer"),
}
_GENERIC_WORDS = {"queue", "q", "exchange", "ex", "x", "fanout", "letter", "letters"}


@lru_cache(maxsize=2**15)
def _list_words(name: str) -> frozenset[str]:
    return frozenset(word.lower() for word in _WORD.findall(name))


def has_dead_letter_name(name: str) -> bool:
    return not _DEAD_LETTER_WORDS.isdisjoint(_list_words(name))


def has_failure_name(name: str) -> bool:
    """This is weaker evidence than a dead-letter name, because ``payment.failed`` may be an ordinary event."""
    return not _FAILURE_WORDS.isdisjoint(_list_words(name))


def has_delay_name(name: str) -> bool:
    return not _DELAY_WORDS.isdisjoint(_list_words(name))


def get_topic(name: str) -> frozenset[str]:
    """Returns the words that ``orders``, ``orderQueue`` and ``dlq.orders`` have in common."""
    words = _list_words(name) - _GENERIC_WORDS - _FAILURE_WORDS
    return frozenset(word.removesuffix("s") for word in words)
