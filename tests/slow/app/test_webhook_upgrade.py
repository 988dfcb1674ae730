"""During an update, a webhook worker of version 0.10.0 can get an encrypted message."""

import json
import subprocess
import sys

from app.webhooks.messages import encrypt_webhook
from tests.common.app.webhooks import WEBHOOK, FakeKeys
from tests.common.releases import Release

LAST_WITHOUT_ENCRYPTION = Release("6285845735395fcf0d9220978ae70dcd40692371")

SENDING = """
import json, socket, sys

from app.webhooks.sending import Sender
from app.webhooks.slots import Slots


def resolve(host, *_):
    print(host)
    raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")


socket.getaddrinfo = resolve
try:
    Sender(stack_secret="stack", private=(), slots=Slots(1)).run(json.loads(sys.argv[1]))
except Exception as error:
    print(type(error).__name__)
"""


def test_worker_without_encryption_retries_an_encrypted_webhook() -> None:
    argument = encrypt_webhook(FakeKeys(), b"1-0", WEBHOOK)
    command = [sys.executable, "-c", SENDING, json.dumps(argument)]
    output = subprocess.run(command, cwd=LAST_WITHOUT_ENCRYPTION.root, capture_output=True, text=True, check=True)
    host, failure = output.stdout.split()
    assert (host.rpartition(".")[2], failure) == ("invalid", "TemporaryFailure")
