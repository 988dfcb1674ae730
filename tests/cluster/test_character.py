"""The Character service is updated under load. Its other tests are in tests/containers/test_character.py."""

import os
import subprocess
import time
from subprocess import PIPE

import pytest

from lab.clients.shell import Shell
from tests.cluster.outages import Lab
from tests.cluster.workloads import CHARACTER
from tests.common.clients import wait_for

pytestmark = pytest.mark.long

ASKS_ON = """
import os, sys, threading, uuid
from app.character.client import CharacterClient, CharacterUnavailable
from app.domain.rewards import RewardRequest
client = CharacterClient(os.environ["CHARACTER_HOST"], int(os.environ["CHARACTER_PORT"]), timeout_seconds=2)
paper = {"major_category": "재활용폐기물", "middle_category": "종이"}
asked, failed, updated = 0, [], threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), updated.set())).start()
while not updated.wait(0.05):
    asked += 1
    try:
        client.grant_reward(RewardRequest(task_id=str(uuid.uuid4()), user_id="rolling", classification=paper,
                                          has_rules=True, insufficient=False))
    except CharacterUnavailable as error:
        failed.append(str(error))
print(asked, failed)
"""


def test_rolling_update_fails_no_call(shell: Shell, lab: Lab) -> None:
    command = (
        "kubectl",
        "exec",
        "--stdin",
        "--namespace=scan",
        "deployment/reward-worker",
        "--",
        "python",
        "-c",
        ASKS_ON,
    )
    environment = {**os.environ, **shell.environment}
    namespace, name = CHARACTER
    with (
        lab.healthy_afterwards(),
        subprocess.Popen(command, env=environment, stdin=PIPE, stdout=PIPE, text=True) as asking,
    ):
        time.sleep(5)
        before = {pod["metadata"]["name"] for pod in shell.list_pods(*CHARACTER)}
        shell.kubectl("rollout", "restart", f"deployment/{name}", f"--namespace={namespace}")

        def are_gone() -> bool:
            return not before & {pod["metadata"]["name"] for pod in shell.list_all_pods(*CHARACTER)}

        wait_for("the old pods to be gone", are_gone, 120)
        time.sleep(2)
        output, _ = asking.communicate()
    calls, failed = output.strip().split(maxsplit=1)
    assert int(calls) > 100
    assert failed == "[]", "calls failed during the rolling update"
