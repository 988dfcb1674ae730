"""Prints the message topology as RabbitMQ definitions, for brokers that no operator manages.

    python -m app.definitions > definitions.json

Load the file at broker startup (``load_definitions`` in rabbitmq.conf) or with ``rabbitmqctl import_definitions``. It
defines one user per service. Passwords come from the environment, such as RABBITMQ_PASSWORD_SCAN_API for scan-api. Set
RABBITMQ_PASSWORD_ADMINISTRATOR to add the user "administrator". The file contains only salted password hashes. A user
without a password cannot log in until you run ``rabbitmqctl change_password``. If the workers have a longer
MODEL_TIMEOUT_SECONDS, set it here too.
"""

import argparse
import base64
import hashlib
import json
import os
import secrets
import signal
import sys
from collections.abc import Mapping
from typing import Any

from app import topology
from app.topology import model_timeout

ADMINISTRATOR = "administrator"
_SALT_BYTES = 4
"""Fixed by RabbitMQ's format: https://www.rabbitmq.com/docs/passwords#computing-password-hash"""

Json = dict[str, Any]


def build_broker_definitions(
    passwords: Mapping[str, str], model_timeout_seconds: float = model_timeout.DEFAULT_SECONDS
) -> Json:
    """Returns definitions in the format of ``rabbitmqctl export_definitions``. ``passwords`` is keyed by user name."""
    rights = {service.name: (service.configure, service.write, service.read) for service in topology.SERVICES}
    if ADMINISTRATOR in passwords:
        rights[ADMINISTRATOR] = (".*", ".*", ".*")
    return {
        "vhosts": [{"name": topology.VHOST, "default_queue_type": "quorum"}],
        "users": [_build_user_definition(name, passwords.get(name)) for name in rights],
        "permissions": [
            _add_vhost_field(user=user, configure=configure, write=write, read=read)
            for user, (configure, write, read) in rights.items()
        ],
        "exchanges": [
            _add_vhost_field(name=exchange.name, type=str(exchange.type), durable=True, auto_delete=False, arguments={})
            for exchange in topology.EXCHANGES
        ],
        "queues": [
            _add_vhost_field(name=queue.name, durable=True, auto_delete=False, arguments={"x-queue-type": "quorum"})
            for queue in topology.QUEUES
        ],
        "bindings": [
            _add_vhost_field(
                source=binding.exchange,
                destination=binding.queue,
                destination_type="queue",
                routing_key=binding.routing_key,
                arguments={},
            )
            for binding in topology.BINDINGS
        ],
        "policies": [
            _add_vhost_field(name=policy.name, pattern=policy.pattern, definition=policy.definition, priority=0)
            | {"apply-to": str(policy.apply_to)}
            for policy in model_timeout.fit_queues(topology.ECO2, topology.SCAN_TASKS, model_timeout_seconds).policies
        ],
    }


def password_variable(user: str) -> str:
    """Returns the name of the environment variable with the user's password."""
    return f"RABBITMQ_PASSWORD_{user.upper().replace('-', '_')}"


def hash_password(password: str, salt: bytes) -> str:
    """Hashes a password in RabbitMQ's format."""
    return base64.b64encode(salt + hashlib.sha256(salt + password.encode()).digest()).decode()


def _add_vhost_field(**values: Any) -> Json:
    return {"vhost": topology.VHOST, **values}


def _build_user_definition(name: str, password: str | None) -> Json:
    return {
        "name": name,
        "password_hash": hash_password(password, secrets.token_bytes(_SALT_BYTES)) if password else "",
        "hashing_algorithm": "rabbit_password_hashing_sha256",
        "tags": ["administrator"] if name == ADMINISTRATOR else [],
    }


def main() -> int:
    """Prints the definitions, and warns on stderr about users without a password."""
    argparse.ArgumentParser(
        prog="python -m app.definitions", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    ).parse_args()
    users = (*(service.name for service in topology.SERVICES), ADMINISTRATOR)
    passwords = {user: value for user in users if (value := os.environ.get(password_variable(user)))}
    if locked := [service.name for service in topology.SERVICES if service.name not in passwords]:
        sys.stderr.write(f"no password is set for {', '.join(locked)}: they cannot log in yet, see --help\n")
    try:
        model_timeout_seconds = float(os.environ.get("MODEL_TIMEOUT_SECONDS") or model_timeout.DEFAULT_SECONDS)
    except ValueError:
        sys.exit("error: MODEL_TIMEOUT_SECONDS must be a number of seconds, such as 600")
    json.dump(build_broker_definitions(passwords, model_timeout_seconds), sys.stdout, indent=1)
    sys.stdout.write("\n")
    return 0


if __name__ == "__main__":
    if sys.platform != "win32":
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # End silently if the reader closes the pipe.
    sys.exit(main())
