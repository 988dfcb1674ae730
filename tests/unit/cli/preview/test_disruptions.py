"""Tests the changes that delete nothing, but can stop a service or hide its data."""

from typing import Any

import pytest

from eco2._cli.preview.report import Section
from eco2._engine.events import Step
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN
from tests.common.cli.steps import pod, report_of, step

DEPLOYMENT = "apps/v1:Deployment"
STATEFUL_SET = "apps/v1:StatefulSet"
SERVICE = "core/v1:Service"


def is_disruptive(*steps: Step) -> bool:
    return Section.DISRUPTIONS in report_of(*steps).entries


def mounting(*folders: str, claim: str = "media", volume: str = "shared", **container: Any) -> dict[str, Any]:
    mounts = [{"name": volume, "mountPath": folder, "subPath": folder[1:]} for folder in folders]
    source = {"persistentVolumeClaim": {"claimName": claim}} if claim else {"emptyDir": {}}
    inputs = pod(volumeMounts=mounts, **container)
    inputs["spec"]["template"]["spec"]["volumes"] = [{"name": volume, **source}]
    return inputs


def postgres(**variables: str) -> dict[str, Any]:
    env = [{"name": name, "value": value} for name, value in variables.items()]
    inputs = pod(volumeMounts=[{"name": "data", "mountPath": "/data"}], env=env)
    inputs["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}}]
    return inputs


def labelled(app: str) -> dict[str, Any]:
    return {"spec": {"template": {"metadata": {"labels": {"app": app, "tier": "front"}}}}}


def selecting(app: str) -> dict[str, Any]:
    return {"spec": {"selector": {"app": app}}}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (mounting("/srv/media"), mounting("/srv/data/media")),
        (mounting("/a", "/b"), mounting("/b")),
        (mounting("/a"), mounting("/a", claim="other")),
        (mounting("/a"), mounting("/a", claim="")),
        (mounting("/a"), mounting("/b", name="renamed")),
        (mounting("/a", args=["--dir=/a/one"]), mounting("/a", args=["--dir=/a/two"])),
        (postgres(PGDATA="/data/one"), postgres(PGDATA="/data/two")),
        (postgres(PGDATA="/data/one"), postgres()),
        (postgres(), postgres(PGDATA="/data/one")),
    ],
)
def test_hidden_files_need_a_review(old: Any, new: Any) -> None:
    assert is_disruptive(step("update", STATEFUL_SET, old, new))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (mounting("/b"), mounting("/a", "/b")),
        (mounting("/a", "/b"), mounting("/b", "/a")),
        (mounting("/srv/media"), mounting("/srv")),
        (mounting("/a"), mounting("/a", volume="renamed")),
        (mounting("/a", claim=""), mounting("/b", claim="")),
        (postgres(HOME="/tmp/one"), postgres(HOME="/tmp/two")),
        ({"spec": {SPECIAL: SECRET}}, {"spec": UNKNOWN}),
    ],
)
def test_files_that_stay_visible_are_no_disruption(old: Any, new: Any) -> None:
    assert not is_disruptive(step("update", STATEFUL_SET, old, new))


def test_mounts_of_one_volume_are_matched_by_their_path() -> None:
    report = report_of(step("update", DEPLOYMENT, mounting("/b"), mounting("/a", "/b")))
    [line] = report.entries[Section.RESTARTS]["update Deployment shop/x"]
    assert line.startswith('volumeMounts: added {name: "shared", mountPath: "/a"')


@pytest.mark.parametrize(
    ("kind", "old", "new", "expected"),
    [
        (DEPLOYMENT, {"spec": {"replicas": 2}}, {"spec": {"replicas": 0}}, True),
        (DEPLOYMENT, {"spec": {}}, {"spec": {"replicas": 0}}, True),
        (DEPLOYMENT, {"spec": {"replicas": 2}}, {"spec": {"replicas": 1}}, False),
        (STATEFUL_SET, pod(image="host:5000/postgres:16.4"), pod(image="host:5000/postgres:17@sha256:1"), True),
        (STATEFUL_SET, pod(image="redis:7"), pod(image="redis:latest"), True),
        (STATEFUL_SET, pod(image="postgres:16.4"), pod(image="mirror2/postgres:16.5-alpine"), False),
        (STATEFUL_SET, pod(image="shop:1"), pod(image="shop:2"), False),
        ("rabbitmq.com/v1beta1:RabbitmqCluster", {"spec": {"image": "mq:4.2"}}, {"spec": {"image": "mq:5.0"}}, True),
        ("aws:rds/instance:Instance", {"engineVersion": "16.4"}, {"engineVersion": "17.1"}, True),
        ("aws:rds/instance:Instance", {"engineVersion": "16.4"}, {"engineVersion": "16.5"}, False),
    ],
)
def test_zero_replicas_and_major_versions_need_a_review(kind: str, old: Any, new: Any, expected: bool) -> None:
    assert is_disruptive(step("update", kind, old, new)) == expected


def test_service_without_pods_needs_a_review() -> None:
    same_pods = step("same", DEPLOYMENT, labelled("a"), labelled("a"))
    new_pods = step("update", DEPLOYMENT, labelled("a"), labelled("b"))
    same_service = step("same", SERVICE, selecting("a"), selecting("a"))
    new_service = step("update", SERVICE, selecting("a"), selecting("b"))
    assert is_disruptive(same_pods, new_service)
    assert is_disruptive(new_pods, same_service)
    assert not is_disruptive(new_pods, new_service)
    assert not is_disruptive(same_service), "an unchanged Service was called disruptive"
