"""Tests the findings that depend on RabbitMQ's release series, or on its patch release."""

import pytest

from tests.common.cli.check import SECRET, write_files
from tests.common.cli.samples import BINDINGS, SOUND

RELEASES = ("4.2.9", "4.3.7", "4.3.8", "4.4.0", "4.4.1")
SINCE_4_4 = ("4.4.0", "4.4.1")
BEFORE_4_4 = ("4.2.9", "4.3.7", "4.3.8")
LATEST_PATCHES = ("4.3.8", "4.4.1")
SEGMENT = "stream-max-segment-size-bytes"


def add(section: str, **fields: object) -> dict:
    return SOUND | {section: [*SOUND.get(section, ()), fields]}


def add_queue(kind: str, key: str, value: object) -> dict:
    return add("queues", vhost="shop", name="new", arguments={"x-queue-type": kind, f"x-{key}": value})


def add_policy(key: str, value: object, name: str = "new") -> dict:
    return add("policies", vhost="shop", name=name, pattern="^other", definition={key: value})


def add_upstream(mechanism: str) -> dict:
    value = {"uri": f"amqp://app:{SECRET}@north?heartbeat=5&auth_mechanism={mechanism}"}
    return add("parameters", vhost="shop", component="federation-upstream", name="new", value=value)


RESERVED_QUEUE = add("bindings", **BINDINGS["bindings"][0] | {"destination": "amq.gen-1"})
PBKDF2 = add("users", name="new", tags=[], password_hash="", hashing_algorithm="rabbit_password_hashing_pbkdf2_sha256")
CASES = {
    "small segment in a policy": (add_policy(SEGMENT, 4095), LATEST_PATCHES),
    "small segment as an argument": (add_queue("stream", SEGMENT, 4095), LATEST_PATCHES),
    "smallest segment": (add_queue("stream", SEGMENT, 4096), ()),
    "binding to a reserved queue": (RESERVED_QUEUE, ("4.2.9", "4.3.7", "4.4.0")),
    "PBKDF2": (PBKDF2, BEFORE_4_4),
    "placement tag in a policy": (add_policy("member-placement-tag", "zone"), BEFORE_4_4),
    "placement tag": (add_queue("quorum", "member-placement-tag", "zone"), ()),
    "empty placement tag": (add_queue("quorum", "member-placement-tag", ""), SINCE_4_4),
    "placement tag of a classic queue": (add_queue("classic", "member-placement-tag", "zone"), SINCE_4_4),
    "initial offset": (add_queue("stream", "stream-initial-offset", 5), ()),
    "negative initial offset": (add_queue("stream", "stream-initial-offset", -5), SINCE_4_4),
    "initial offset in a policy": (add_policy("stream-initial-offset", 5), RELEASES),
    "longest policy name": (add_policy("max-length", 1, "é" * 512), ()),
    "long policy name": (add_policy("max-length", 1, "é" * 513), ("4.4.1",)),
    "known mechanism": (add_upstream("EXTERNAL"), ()),
    "unknown mechanism": (add_upstream("kerberos"), SINCE_4_4),
}
"""Each file, with the releases on which it has a mistake."""


@pytest.mark.parametrize("case", CASES)
def test_mistake_depends_on_the_release(check, case: str) -> None:
    document, mistaken_on = CASES[case]
    codes = {release: check(document, f"--rabbitmq={release}").code for release in RELEASES}
    assert codes == {release: int(release in mistaken_on) for release in RELEASES}


def test_argument_of_a_later_series_is_reported_as_ignored_until_then(check) -> None:
    document = add_queue("stream", "stream-initial-offset", 5)
    assert "Fix: Upgrade the broker to RabbitMQ 4.4, or remove the argument." in check(document, "--rabbitmq=4.3").out
    assert check(document, "--rabbitmq=4.4").findings == []


def test_skipped_binding_is_an_advisory(check) -> None:
    result = check(RESERVED_QUEUE)
    assert result.findings == ["advisory missing-queue:amq.*"]
    assert "refuses" not in result.out


@pytest.mark.parametrize(("version", "code"), [("4.3.7", 0), ("4.3.8", 1), ("4.3", 1), ("4.3.x", 1)])
def test_patch_release_comes_from_the_file_or_the_image(check, version: str, code: int) -> None:
    document = add_policy(SEGMENT, 4095)
    assert check(document | {"rabbit_version": version}).code == code
    write_files({"definitions.json": document, "compose.yaml": f"image: rabbitmq:{version}-management"})
    result = check(None, ".")
    assert result.code == code
    assert "for RabbitMQ 4.3." in result.out
