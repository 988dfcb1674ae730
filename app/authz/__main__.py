"""Runs the authorisation service, or blocks and unblocks access tokens."""

import argparse
import logging
import math
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import NoReturn

import grpc
from grpc_health.v1 import health, health_pb2_grpc
from redis.exceptions import RedisError

from app import topology
from app.authz.blocklist import JTI_CHARACTERS, BlockList, BlockStore
from app.authz.check import AuthorizationService
from app.authz.external_auth_pb2_grpc import add_AuthorizationServicer_to_server
from app.authz.sync import BlockListSync
from app.authz.tokens import BadToken, Token, extract_jwt_payload, read_payload
from app.gateway.public import CLOCK_SKEW_SECONDS
from app.messaging.broker import broker_connection, open_connection, publish_json
from app.messaging.confirms import FAILURES
from app.runtime import health as probes
from app.runtime.startup import configure_untraced_process, freeze_gc
from app.settings import AuthzSettings
from app.state.connection import connect_redis

logger = logging.getLogger(__name__)

_STOP_SECONDS = 5.0
_REQUEST_BYTES = 256 * 1024
"""The maximum size of a check request, and therefore of a token."""
_OPTIONS = (
    ("grpc.so_reuseport", 0),
    ("grpc.max_receive_message_length", _REQUEST_BYTES),
    # Make Envoy reconnect periodically, so that it discovers new pods. Running calls finish on the old connection.
    ("grpc.max_connection_age_ms", 120_000),
    ("grpc.max_connection_age_grace_ms", 10_000),
)


def main() -> None:
    """Exits with 0 on success, 1 on complete or partial failure, and 2 on a usage error."""
    args = parse_arguments(sys.argv[1:])
    settings = AuthzSettings()
    if args.command == "serve":
        serve_auth_checks(settings)
    logging.basicConfig(level=logging.ERROR)
    _store_and_publish_change(settings, args)


def parse_arguments(argv: list[str]) -> argparse.Namespace:
    """Parses the arguments. With ``--stdin``, ``jti`` and ``until`` come from the token.

    A block outlasts the token's expiry by the clock skew that the gateway allows.
    """
    parser = build_parser()
    args = parser.parse_args(argv)
    if args.command != "serve" and args.stdin:
        try:
            token = _read_token_from_stdin()
        except BadToken as error:
            parser.error(f"cannot read a token from standard input: {error}")
        args.jti = token.id
        if args.until is None:
            args.until = token.expires
    if args.command == "block":
        if args.until is None:
            parser.error("the token's expiry time is unknown: pass it with --until")
        args.until += CLOCK_SKEW_SECONDS
        if args.until <= time.time():
            parser.error("the token has expired, so it need not be blocked")
    return args


def _read_token_from_stdin() -> Token:
    return read_payload(extract_jwt_payload(sys.stdin.buffer.read(_REQUEST_BYTES).decode(errors="replace")))


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m app.authz", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    commands.add_parser("serve", help="run the service until SIGTERM")
    block = commands.add_parser("block", help="reject a token until it expires")
    _add_token_arguments(block)
    block.add_argument(
        "--until",
        type=_parse_time,
        help="the token's expiry time: 2026-12-31T23:59:59Z, or seconds since the epoch. "
        "With --stdin, the default is the token's exp claim",
    )
    unblock = commands.add_parser("unblock", help="accept a blocked token again")
    _add_token_arguments(unblock)
    unblock.set_defaults(until=None)
    return parser


def _add_token_arguments(command: argparse.ArgumentParser) -> None:
    token = command.add_mutually_exclusive_group(required=True)
    token.add_argument(
        "jti", nargs="?", type=_parse_jti, help="the token's jti or uti, or the id that --stdin has printed"
    )
    token.add_argument("--stdin", action="store_true", help="read the token itself from the standard input")


def _parse_jti(text: str) -> str:
    if not 1 <= len(text) <= JTI_CHARACTERS:
        raise argparse.ArgumentTypeError(f"an id has 1 to {JTI_CHARACTERS} characters; use --stdin for a whole token")
    return text


def _parse_time(text: str) -> float:
    try:
        until = float(text)
    except ValueError:
        try:
            moment = datetime.fromisoformat(text)
        except ValueError:
            raise argparse.ArgumentTypeError(f"{text!r} is not an ISO 8601 time or a Unix timestamp") from None
        if moment.tzinfo is None:
            raise argparse.ArgumentTypeError(f"{text!r} has no time zone: append Z for UTC") from None
        until = moment.timestamp()
    if not math.isfinite(until):
        raise argparse.ArgumentTypeError(f"{text!r} is not a finite time")
    return until


def _store_and_publish_change(settings: AuthzSettings, args: argparse.Namespace) -> None:
    """Stores the change in Redis and then publishes it. In the other order, a pod's next reload could undo it."""
    store = BlockStore(connect_redis(settings, connections=1))
    try:
        change = store.block_token(args.jti, args.until) if args.command == "block" else store.unblock_token(args.jti)
    except RedisError as error:
        sys.exit(f"Redis did not confirm the change. Run the command again. Cause: {error}")
    try:
        with open_connection(broker_connection(settings)) as connection:
            publish_json(connection, topology.AUTHZ_FANOUT.name, change.model_dump())
    except FAILURES as error:
        sys.exit(f"The change is saved, but notifying the pods failed: {error!r}. They reload it within a minute.")
    sys.stdout.write(f"{change.jti} is {args.command}ed\n")


def serve_auth_checks(settings: AuthzSettings) -> NoReturn:
    """Serves until SIGTERM, and then keeps answering checks for ``drain_seconds``."""
    configure_untraced_process(settings)
    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    blocked = BlockList()
    health_servicer = health.HealthServicer()
    sync = BlockListSync(
        blocked, BlockStore(connect_redis(settings, connections=2)), broker_connection(settings), health_servicer
    )
    service = AuthorizationService(
        blocked, payload_header=settings.payload_header, allow_anonymous=settings.allow_anonymous
    )
    threads = ThreadPoolExecutor(settings.worker_threads, thread_name_prefix="grpc")
    server = grpc.server(threads, options=_OPTIONS)
    add_AuthorizationServicer_to_server(service, server)
    health_pb2_grpc.add_HealthServicer_to_server(health_servicer, server)
    server.add_insecure_port(f"[::]:{settings.port}")

    sync.start()
    probes.serve(sync, settings.metrics_port)
    freeze_gc()
    server.start()
    logger.info("listening on port %s", settings.port)
    stopping.wait()

    sync.begin_shutdown()
    # Wait until Envoy has removed this pod from its endpoints.
    threading.Event().wait(settings.drain_seconds)
    server.stop(_STOP_SECONDS).wait()
    # Exit without joining the listener, which may be waiting for an unavailable broker.
    os._exit(0)


if __name__ == "__main__":
    main()
