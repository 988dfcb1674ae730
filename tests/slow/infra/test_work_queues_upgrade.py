"""Tests that a ``Topology`` can take over the live queues of the ``queues`` template of versions 0.1.0 to 0.3.0."""

import json
import os
import subprocess
import sys

import pytest

from infra.library.rabbitmq.definitions import Binding, Definitions, Exchange, Policy, Queue, exactly
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from tests.common.infra.projects import Json, Project
from tests.common.recording import record
from tests.common.releases import RELEASES, Release
from tests.common.stacks import ROOT

pytestmark = pytest.mark.older_release

TEMPLATE = Project("the queues example", "dev", "examples/queues", declares_settings=False)
KINDS = ("Vhost", "Exchange", "Queue", "Binding", "Policy")
RECORD = """
import json, runpy, sys

record = runpy.run_path(sys.argv[1])["record"]
recording = record(lambda: runpy.run_path(".", run_name="__main__"), json.load(sys.stdin))
json.dump({urn: resource.inputs for urn, resource in recording.by_urn.items()}, sys.stdout)
"""


def work_queues(vhost: str, *names: str) -> Definitions:
    """The changelog tells users to copy this function."""
    day, mib = 86_400_000, 2**20

    def forward(ttl: int, size: int, exchange: str, key: str = "") -> dict[str, str | int]:
        limits = {"delivery-limit": 10, "message-ttl": ttl, "max-length-bytes": size, "overflow": "reject-publish"}
        route = {"dead-letter-exchange": exchange, "dead-letter-strategy": "at-least-once"}
        return limits | route | ({"dead-letter-routing-key": key} if key else {})

    queues = {name: forward(day, 256 * mib, "dlx", f"dlq.{name}") for name in names}
    queues["alternate"] = forward(1, 512 * mib, "unrouted")
    bindings = [Binding(exchange="work", queue=name, routing_key=name) for name in names]
    unrouted = "unrouted"
    bindings += [Binding(exchange="alternate", queue="alternate"), Binding(exchange=unrouted, queue=f"dlq.{unrouted}")]
    for name in (*names, unrouted):
        dead, archive = f"dlq.{name}", f"archive.{name}"
        queues[dead] = forward(7 * day, 512 * mib, "dlx", archive) | {"delivery-limit": -1}
        queues[archive] = {"delivery-limit": -1, "message-ttl": 30 * day}
        bindings += [Binding(exchange="dlx", queue=queue, routing_key=queue) for queue in (dead, archive)]
    policies = [Policy(name=name, pattern=exactly(name), definition=keys) for name, keys in queues.items()]
    alternate = {"alternate-exchange": "alternate"}
    policies += [
        Policy(name=f"alternate.{name}", pattern=exactly(name), apply_to="exchanges", definition=alternate)
        for name in ("work", "dlx")
    ]
    types = {"work": "direct", "dlx": "direct", "alternate": "fanout", "unrouted": "fanout"}
    return Definitions(
        vhost=vhost,
        exchanges=[Exchange(name=name, type=kind) for name, kind in types.items()],
        queues=[Queue(name=name) for name in queues],
        bindings=bindings,
        policies=policies,
    )


def record_template(release: Release) -> dict[str, Json]:
    """Returns the inputs by URN that the release's template declares with the release's own modules."""
    result = subprocess.run(
        [sys.executable, "-P", "-c", RECORD, ROOT / "tests" / "common" / "recording.py"],
        input=json.dumps(TEMPLATE.config(release.root)),
        cwd=TEMPLATE.program(release.root).parent,
        env={**os.environ, "PYTHONPATH": str(release.root)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return json.loads(result.stdout)


def select_topology(inputs_by_urn: dict[str, Json]) -> dict[str, tuple[str, str, Json]]:
    return {
        urn: (inputs["metadata"]["namespace"], inputs["metadata"]["name"], inputs["spec"])
        for urn, inputs in inputs_by_urn.items()
        if inputs.get("kind") in KINDS
    }


@pytest.mark.parametrize("release", RELEASES[1:6], ids=str)
def test_topology_declares_the_same_objects_as_the_template(release: Release) -> None:
    args = TopologyArgs(
        namespace="rabbitmq",
        cluster={"name": "eco2-rabbitmq", "namespace": "rabbitmq"},
        definitions=work_queues("shop", "orders.paid", "orders.refunded"),
        qualified_names=False,
    )
    after = record(lambda: Topology("topology", args))
    inputs_by_urn = {urn: resource.inputs for urn, resource in after.by_urn.items()}
    assert select_topology(inputs_by_urn) == select_topology(record_template(release))
