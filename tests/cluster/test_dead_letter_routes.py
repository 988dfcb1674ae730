"""A quorum queue whose broker receives its policy late misses the dead-letter route, and a timer heals it."""

import json
from pathlib import Path

import pillow_heif
import pytest
from PIL import Image

from app import topology
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.health import API
from lab.clients.shell import Shell
from tests.common.clients import ModelControl, Scans

pytestmark = pytest.mark.prod

[POLICY] = (policy for policy in topology.POLICIES if policy.name == topology.SCAN_LADDER[0].name)
HEALING_SECONDS = 60

PROVOKE_RACE = """
Resource = rabbit_misc:r(Vhost, queue, Name),
{ok, Queue} = rabbit_amqqueue:lookup(Resource),
{ok, _, {_, Late}} = ra:members(amqqueue:get_pid(Queue)),
[Other | _] = rabbit_nodes:list_running() -- [Late],
Await = fun Retry(IsDone, Tries) when Tries > 0 ->
    IsDone() orelse begin timer:sleep(100), Retry(IsDone, Tries - 1) end
end,
ListRoutes = fun() ->
    Workers = supervisor:which_children({rabbit_fifo_dlx_sup, Late}),
    States = [catch sys:get_state(Worker) || {_, Worker, _, _} <- Workers],
    [element(4, State) || State <- States, element(2, State) =:= Resource]
end,

% The metadata store must be able to commit without the late broker.
LateMetadata = {rabbitmq_metadata, Late},
Await(fun() -> ra:transfer_leadership(LateMetadata, {rabbitmq_metadata, Other}) =:= already_leader end, 300),
ok = erpc:call(Late, rabbit_policy, delete, [Vhost, Name, <<"test">>]),
Await(fun() -> ListRoutes() =:= [] end, 300),

sys:suspend(LateMetadata),
try
    Policy = [Vhost, Name, Pattern, Definition, <<"0">>, <<"quorum_queues">>, <<"test">>],
    ok = erpc:call(Other, rabbit_policy, parse_set, Policy),
    Await(fun() -> ListRoutes() =/= [] end, 100),
    ListRoutes()
after
    sys:resume(LateMetadata)
end.
"""
"""Creates the policy again while the metadata of the queue's leader lags. Returns the exchange that the queue uses."""


def provoke_race(shell: Shell) -> None:
    values = {
        "Vhost": topology.VHOST,
        "Name": POLICY.name,
        "Pattern": POLICY.pattern,
        "Definition": json.dumps(POLICY.definition),
    }
    bindings = "".join(f"{name} = <<{json.dumps(value)}>>," for name, value in values.items())
    assert "exchange,undefined}" in run_rabbitmqctl(shell, "eval", bindings + PROVOKE_RACE), "the queue has its route"


def count_resumptions(shell: Shell, scans: Scans) -> float:
    pages = (scans.http.get(f"http://{pod['status']['podIP']}:8000/metrics") for pod in shell.ready_pods("scan", API))
    lines = [line for page in pages for line in page.text.splitlines() if "scans_resumed_total" in line]
    assert lines, "the API has no such metric"
    return sum(float(line.split()[-1]) for line in lines if not line.startswith("#"))


def test_heic_scan_is_retried_after_the_retry_queue_missed_its_route(
    shell: Shell, scans: Scans, model: ModelControl, photo: Path, tmp_path: Path
) -> None:
    heic = tmp_path / "IMG_0001.HEIC"
    with Image.open(photo) as picture:
        pillow_heif.from_pillow(picture).save(heic)
    resumptions = count_resumptions(shell, scans)

    with model.set(fault="error500", fault_calls=1):
        provoke_race(shell)
        assert scans.finish(scans.submit(heic), HEALING_SECONDS)["status"] == "completed"
        assert model.read_counters()["fault_calls"] == 0, "no call has failed"

    assert count_resumptions(shell, scans) == resumptions
