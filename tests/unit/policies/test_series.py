"""Tests how the broker's series and configuration change the verdicts on a topology."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from eco2 import Exchange, Queue, RabbitMQ, Vhost
from pulumi.runtime import rpc

from eco2._routing.series import is_modelled
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from policies.resources import Resource
from policies.topology.vhosts import read_series
from tests.common.policies.pack import as_stack, changed
from tests.common.policies.topologies import analyze, binding, broker, exchange, policy, queue, shop
from tests.common.recording import record
from tests.common.stacks import ROOT

RULES = ("require-valid-topology", "forbid-ignored-settings", "forbid-message-loss")
OLD = broker("rabbitmq:4.2.9-management")
NEW = broker("rabbitmq:4.3.7-management")
NEWER = broker("rabbitmq:5.0.1")
PERMIT = "deprecated_features.permit.transient_nonexcl_queues"
TRANSIENT = changed(queue("replies", "classic"), "spec.durable", False)
RETRY = policy("parked", delayed_retry_type="all", delayed_retry_min=1000)
OVERRIDE = "spec.override.statefulSet.spec.template.spec.containers"
UNKNOWN_BROKERS = {
    "existing": (),
    "digest": (broker(f"rabbitmq@sha256:{'4' * 64}"),),
    "latest": (broker("rabbitmq:latest"),),
    "output": (broker(rpc.UNKNOWN),),
    "default": (changed(NEW, "spec.image", ...),),
    "override": (changed(OLD, OVERRIDE, [{"name": "rabbitmq", "image": "rabbitmq:4.3"}]),),
}
REFUSED_BY_NEW = {
    "stops the broker from booting": TRANSIENT,
    "at most 2 '#'": binding("events", "orders", "#.a.#.b.#"),
    "cannot have the argument x-consumer-timeout": queue("orders", "classic", x_consumer_timeout=60_000),
    "x-queue-version is 1, but must be 2": queue("orders", "classic", x_queue_version=1),
    "Use x-queue-leader-locator": queue("orders", "classic", x_queue_master_locator="random"),
    "cannot have the argument x-stream-filter-size-bytes": queue("orders", x_stream_filter_size_bytes=32),
}
REFUSED_BY_OLD = {
    "(it needs RabbitMQ 4.3)": policy("parked", consumer_disconnected_timeout=1000),
    "needs the plugin rabbitmq_sharding": exchange("dead", "x-modulus-hash"),
    "x-queue-mode is 'eager'": queue("orders", "classic", x_queue_mode="eager"),
}


def judge(*edits: Resource) -> list[str]:
    found = analyze(shop(*edits))
    return [line for line in found if line.split()[1].rstrip(":") in RULES]


def list_levels(*edits: Resource) -> list[str]:
    return [line.split()[0] for line in judge(*edits)]


@pytest.mark.parametrize("says", REFUSED_BY_NEW)
def test_new_refusal_blocks_only_on_the_new_series(says: str) -> None:
    edit = REFUSED_BY_NEW[says]
    [line] = judge(NEW, edit)
    assert line.startswith(f"blocked require-valid-topology: {edit.title}: on RabbitMQ 4.3, ")
    assert says in line
    assert not judge(OLD, edit)


@pytest.mark.parametrize("says", REFUSED_BY_OLD)
def test_new_feature_blocks_only_on_the_old_series(says: str) -> None:
    [line] = judge(OLD, REFUSED_BY_OLD[says])
    assert line.startswith("blocked")
    assert says in line
    assert not judge(NEW, REFUSED_BY_OLD[says])


@pytest.mark.parametrize("reason", UNKNOWN_BROKERS)
def test_unknown_series_makes_each_difference_one_advisory(reason: str) -> None:
    for says, edit in (REFUSED_BY_NEW | REFUSED_BY_OLD).items():
        [line] = judge(*UNKNOWN_BROKERS[reason], edit)
        assert line.startswith("advisory")
        assert says in line.partition("Undecided: this is fine if")[0] != line


@pytest.mark.parametrize("brokers", [(NEW,), (NEWER,), *UNKNOWN_BROKERS.values()])
def test_mistake_in_every_series_blocks(brokers: tuple[Resource, ...]) -> None:
    assert list_levels(*brokers, policy("parked", mesage_ttl=1)).count("blocked") == 1


@pytest.mark.parametrize(
    ("tag", "levels"),
    [("4.2", []), ("4.3.7", []), ("4.3.8", ["blocked"]), ("4.3", ["blocked"]), ("4.4.0", []), ("4.4.2", ["blocked"])],
)
def test_patch_release_decides_about_small_segments(tag: str, levels: list[str]) -> None:
    stream = queue("log", "stream", x_stream_max_segment_size_bytes=4095)
    assert list_levels(broker(f"rabbitmq:{tag}"), stream) == levels


def test_advisory_for_an_unknown_series_names_each_affected_one() -> None:
    [line] = judge(policy("parked", member_placement_tag="zone"))
    assert "on RabbitMQ 4.2 and 4.3, there is no policy key member-placement-tag (it needs RabbitMQ 4.4)" in line


def test_newer_series_gets_only_advisories() -> None:
    [line] = judge(NEWER, RETRY)
    assert "does not know RabbitMQ 5.0, and assumes RabbitMQ 4.4" in line
    assert list_levels(NEWER, TRANSIENT, policy("parked", compression="zstd")) == ["advisory"] * 3


@pytest.mark.parametrize(("tag", "level"), [("latest", "advisory"), ("4.1", "blocked"), ("4.3", "blocked")])
def test_mirroring_blocks_on_rabbitmq_4(tag: str, level: str) -> None:
    assert list_levels(broker(f"rabbitmq:{tag}"), policy("parked", ha_mode="all")) == [level]


@pytest.mark.parametrize(
    ("tag", "config", "levels"),
    [
        ("4.3", f"{PERMIT} = true\n", []),
        ("latest", f"{PERMIT}=true# for replies", []),
        ("4.3", f"{PERMIT} = true\n{PERMIT} = false\n", ["blocked"]),
        ("4.3", f"# {PERMIT} = true", ["blocked"]),
        ("4.2", f"{PERMIT} = false", ["blocked"]),
        ("4.3", rpc.UNKNOWN, ["advisory"]),
        ("4.2", rpc.UNKNOWN, []),
    ],
)
def test_configuration_decides_about_transient_queues(tag: str, config: Any, levels: list[str]) -> None:
    configured = broker(f"rabbitmq:{tag}", config)
    assert list_levels(configured, TRANSIENT) == levels


def test_rabbitmq_3_has_mirroring_and_no_default_delivery_limit() -> None:
    edits = (policy("parked", ha_mode="all", ha_sync_mode="automatic"), queue("plain"))
    assert not judge(broker("rabbitmq:3.13"), *edits)
    assert list_levels(NEW, *edits) == ["blocked", "advisory"]


def test_value_that_each_series_refuses_differently_blocks_once() -> None:
    assert list_levels(queue("orders", "classic", x_queue_version=3)) == ["blocked"]


def test_permit_in_advanced_config_is_undecided() -> None:
    terms = "[{rabbit, [{permit_deprecated_features, #{transient_nonexcl_queues => true}}]}]."
    assert list_levels(changed(NEW, "spec.rabbitmq.advancedConfig", terms), TRANSIENT) == ["advisory"]


@pytest.mark.parametrize(
    ("edit", "says"),
    [
        (policy("parked", delayed_retry_type="all"), "needs delayed-retry-min"),
        (changed(RETRY, "spec.definition.delayed-retry-max", 1), "must be at least delayed-retry-min"),
        (queue("orders", x_delayed_retry_type="all"), "it has no delayed-retry-min"),
        (queue("orders", x_delayed_retry_min=5), "it has no delayed-retry-type"),
        (queue("orders", x_delayed_retry_type="always"), "works only with one of all"),
    ],
)
def test_incomplete_delayed_retry_blocks(edit: Resource, says: str) -> None:
    assert any(line.startswith("blocked") and says in line for line in judge(NEW, edit))


def test_unknown_retry_delay_does_not_count_as_missing() -> None:
    assert "blocked" not in list_levels(NEW, changed(RETRY, "spec.definition.delayed-retry-min", rpc.UNKNOWN))


def test_classic_queue_loses_its_consumer_timeout() -> None:
    edits = (queue("parked", "classic"), policy("parked", consumer_timeout=60_000))
    [line] = judge(NEW, *edits)
    assert "consumer-timeout has no effect on the classic queues" in line
    assert not judge(OLD, *edits)


def test_transient_exchange_is_safe_once_khepri_is_required() -> None:
    edit = changed(exchange("dead", "fanout"), "spec.durable", False)
    assert (list_levels(OLD, edit), list_levels(NEW, edit)) == (["advisory"], [])


def test_library_accepts_the_features_of_the_new_series(tmp_path: Path) -> None:
    retry = {"delayed-retry-type": "all", "delayed-retry-min": 1000, "consumer-disconnected-timeout": 1000}
    file = tmp_path / "definitions.json"
    file.write_text('{"queues": [{"name": "a", "arguments": {"x-queue-mode": "eager"}}]}')

    def program() -> None:
        existing = RabbitMQ.existing("mq", namespace="shop")
        jobs = Queue(name="jobs", bindings={"hash": []}, policy=retry)
        Vhost("jobs", broker=existing, exchanges=[Exchange(name="hash", type="x-modulus-hash")], queues=[jobs])
        Vhost.from_definitions("file", file, broker=existing)

    assert not judge(NEW, *as_stack(record(program)).resources)


def test_model_knows_the_series_of_new_stacks() -> None:
    assert is_modelled(read_series(broker(NEWEST_IMAGE)))


def test_model_needs_only_the_standard_library() -> None:
    subprocess.run([sys.executable, "-S", "-c", "from eco2._routing import findings"], cwd=ROOT, check=True)
