"""Keeps ``socket.getaddrinfo`` working while a DNS server is unavailable.

After a node fails, Kubernetes keeps sending some new UDP flows to that node's DNS pod for about a minute. The C library
retries from the same port, so its retries go to the same pod. This module retries from new ports, and meanwhile returns
the host's last known addresses.

The Celery library ships this file to users' images as part of its launcher. It must run on Python 3.9 and import only
the standard library.
"""

from __future__ import annotations

import copy
import ipaddress
import logging
import os
import queue
import socket
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

logger = logging.getLogger(__name__)

ATTEMPTS = 8
_NEXT_ATTEMPT_SECONDS = 0.25
"""The next attempt starts after this time, while the earlier ones keep waiting."""

_SHORT_WAIT_SECONDS = 0.1
_LONG_WAIT_SECONDS = 1.0
_RECENT_SECONDS = 60
"""A caller gets the known addresses after the short wait if they are this recent or belong to a Service. Other
addresses are more likely to have changed, so it takes the long wait."""

_SHORTEST_TIMEOUT_SECONDS = 0.9
"""Just below the shortest timeout that resolv.conf can set. After a timeout, glibc skips the remaining search domains,
asks for the bare name, and reports that it does not exist. A slower "no such name" may therefore be false."""

_KNOWN_MAX = 1024
_NO_SUCH_NAME = (socket.EAI_NONAME, socket.EAI_NODATA)
RESOLV_CONF = Path("/etc/resolv.conf")


def install() -> None:
    """Replaces ``socket.getaddrinfo`` in this process and its forks. With gevent, call it after the monkey patching."""
    if not isinstance(socket.getaddrinfo, Resolver):
        resolver = Resolver(socket.getaddrinfo, read_cluster_domain())
        os.register_at_fork(after_in_child=resolver.reset_after_fork)
        socket.getaddrinfo = resolver


def is_hostname(host: object) -> bool:
    """Whether ``host`` is a name that needs a lookup, as opposed to an IP address or no host."""
    if not host or not isinstance(host, str):
        return False
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return True
    return False


def read_cluster_domain() -> str:
    """Returns the domain of the pod's cluster, such as ``cluster.local``, or an empty string outside of Kubernetes."""
    with suppress(OSError, UnicodeError):
        for line in RESOLV_CONF.read_text().splitlines():
            words = line.split()
            # kubelet puts these first: NAMESPACE.svc.DOMAIN, svc.DOMAIN, DOMAIN.
            if len(words) > 3 and words[0] == "search" and words[2] == f"svc.{words[3]}":
                return words[3].rstrip(".")
    return ""


class CachedAddresses(NamedTuple):
    addresses: list[Any]
    since: float


class _Lookup:
    """One lookup in progress, which all callers with the same arguments share."""

    def __init__(self) -> None:
        self.started = time.monotonic()
        self.done = threading.Event()
        self.outcome: list[Any] | Exception = socket.gaierror(socket.EAI_AGAIN, "The DNS lookup could not start")


class Resolver:
    """A replacement for ``getaddrinfo``. Each call asks DNS: known addresses are only a fallback."""

    def __init__(self, getaddrinfo: Callable[..., list[Any]], cluster_domain: str) -> None:
        self._getaddrinfo = getaddrinfo
        self._cluster_domain = cluster_domain
        self._known: OrderedDict[tuple[Any, ...], CachedAddresses] = OrderedDict()
        self.reset_after_fork()

    def reset_after_fork(self) -> None:
        """Resets the state that belongs to threads, which a forked child does not inherit."""
        self._lock = threading.RLock()
        self._lookups: dict[tuple[Any, ...], _Lookup] = {}

    def __call__(
        self, host: Any, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
    ) -> list[Any]:
        query = (host, port, family, type, proto, flags)
        if not is_hostname(host):
            return self._getaddrinfo(*query)
        try:
            lookup, known = self._join_or_start_lookup(query)
        except RuntimeError:  # No thread can start, for example while the interpreter exits.
            return self._getaddrinfo(*query)
        if known is None:
            lookup.done.wait()
        elif not lookup.done.wait(max(0, lookup.started + wait_seconds(host, known) - time.monotonic())):
            return list(known.addresses)
        if isinstance(lookup.outcome, Exception):
            raise copy.copy(lookup.outcome)
        return list(lookup.outcome)

    def _join_or_start_lookup(self, query: tuple[Any, ...]) -> tuple[_Lookup, CachedAddresses | None]:
        """Returns the query's running lookup and its known addresses. Starts a lookup if none is running."""
        new = _Lookup()
        try:
            with self._lock:
                lookup = self._lookups.setdefault(query, new)
                known = self._known.get(query)
            if lookup is new:
                _start_thread(self._look_up, query, new)
        except BaseException:  # Includes a task's soft time limit. Callers must not wait for a thread that never ran.
            self._finish_lookup(query, new)
            raise
        return lookup, known

    def _finish_lookup(self, query: tuple[Any, ...], lookup: _Lookup) -> None:
        with self._lock:
            if self._lookups.get(query) is lookup:
                del self._lookups[query]
        lookup.done.set()

    def _look_up(self, query: tuple[Any, ...], lookup: _Lookup) -> None:
        host, *rest = query
        if self._cluster_domain and host.endswith(".svc"):
            # The full name takes one query. The search domains take three, and each of them can be lost.
            host = f"{host}.{self._cluster_domain}."
        outcome = _wait_for_first_answer(lambda: self._getaddrinfo(host, *rest))
        with self._lock:
            lookup.outcome = self._update_cache(query, outcome)
        self._finish_lookup(query, lookup)
        if lookup.outcome is not outcome:
            logger.warning("The DNS lookup of %s failed (%s). Using its last known addresses.", query[0], outcome)

    def _update_cache(self, query: tuple[Any, ...], outcome: list[Any] | Exception) -> list[Any] | Exception:
        """Updates the known addresses, and returns what the callers get."""
        known = self._known.pop(query, None)
        if isinstance(outcome, list):
            known = CachedAddresses(outcome, time.monotonic())
        elif known is None or _is_denial(outcome):
            return outcome
        self._known[query] = known
        if len(self._known) > _KNOWN_MAX:
            self._known.popitem(last=False)
        return known.addresses


def wait_seconds(host: str, known: CachedAddresses) -> float:
    is_reliable = ".svc." in f"{host}." or time.monotonic() - known.since < _RECENT_SECONDS
    return _SHORT_WAIT_SECONDS if is_reliable else _LONG_WAIT_SECONDS


def _wait_for_first_answer(ask: Callable[[], list[Any]]) -> list[Any] | Exception:
    """Returns the first reliable outcome of overlapping attempts. A slow "no such name" counts only if all agree."""
    outcomes: queue.Queue[tuple[list[Any] | Exception, float]] = queue.Queue()
    failures: list[Exception] = []
    started = 0
    while len(failures) < ATTEMPTS:
        if started < ATTEMPTS:
            started += 1
            try:
                _start_thread(_attempt_lookup, ask, outcomes)
            except RuntimeError:
                _attempt_lookup(ask, outcomes)
        with suppress(queue.Empty):
            outcome, seconds = outcomes.get(timeout=_NEXT_ATTEMPT_SECONDS)
            if not isinstance(outcome, OSError) or (_is_denial(outcome) and seconds < _SHORTEST_TIMEOUT_SECONDS):
                return outcome
            failures.append(outcome)
    return next((failure for failure in failures if not _is_denial(failure)), failures[0])


def _attempt_lookup(ask: Callable[[], list[Any]], outcomes: queue.Queue[tuple[list[Any] | Exception, float]]) -> None:
    started = time.monotonic()
    try:
        outcome: list[Any] | Exception = ask()
    except Exception as error:
        outcome = error
    outcomes.put((outcome, time.monotonic() - started))


def _is_denial(error: Exception) -> bool:
    return isinstance(error, socket.gaierror) and error.errno in _NO_SUCH_NAME


def _start_thread(work: Callable[..., None], *args: Any) -> None:
    threading.Thread(target=work, args=args, name="dns-lookup", daemon=True).start()
