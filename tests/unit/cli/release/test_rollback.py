"""Tests what a rollback and the check of the pods conclude from the live objects."""

from unittest.mock import Mock

import pytest

from eco2._cli.main import main
from eco2._cli.release.live_images import find_live_objects
from eco2._cli.release.rollouts import wait_until_ready
from eco2._engine.history import Update
from eco2._engine.recovery import recover
from eco2._engine.state import State
from eco2._engine.update import UpdateFailed
from infra.library.engine.resource_types import DEPLOYMENT, JOB
from infra.library.kubernetes.shared import SHARED


def workload(image, **metadata):
    spec = {"replicas": 1, "template": {"spec": {"containers": [{"name": "web", "image": image}]}}}
    return {"metadata": {"name": "web", "namespace": "shop", "uid": "1", **metadata}, "spec": spec}


def resource(outputs, **more):
    return {"urn": "web", "type": DEPLOYMENT, "provider": "", "outputs": outputs, **more}


def clusters(live):
    earlier = workload("b", ownerReferences=[{"kind": "Deployment", "name": "web"}])
    cluster = Mock(items=lambda *_: [earlier])
    return Mock(fetch=lambda resources: [(found, live) for found in resources], of_provider=lambda _: cluster)


@pytest.mark.parametrize(("modified", "replaced"), [("12:05:00.123456789", [["c"]]), ("11:59:00", [])])
def test_unknown_image_is_replaced_only_if_it_came_after_the_last_release(modified, replaced):
    stack = Mock(
        state=State((resource(workload("c"), modified=f"2026-01-01T{modified}Z"),)), clusters=clusters(workload("c"))
    )
    release = Update({"image": "b"}, has_succeeded=True, is_rollback=False, end_time="2026-01-01T12:00:00.000Z")
    assert [obj.list_other_images({"image": "b"}) for obj in find_live_objects(stack, [release], ["image"])] == replaced


def test_job_that_was_killed_during_its_replacement_is_unrecorded():
    job = resource(workload("c"), type=JOB)
    state = State((job | {"pendingReplacement": True},), ({"type": "creating", "resource": job},))
    assert (state.objects, state.unrecorded_objects) == ([], [job])


def test_operator_that_another_stack_has_upgraded_is_not_refreshed():
    pulumi = Mock()
    state = State((resource(workload("old", annotations={SHARED: "old"})),))
    assert (recover(pulumi, clusters(workload("new")), state), pulumi.mock_calls) == (state, [])


def test_release_fails_if_the_live_deployment_has_another_image():
    with pytest.raises(UpdateFailed, match="shop/web now names c"):
        wait_until_ready(clusters(workload("c")), [resource(workload("b"))])


@pytest.mark.parametrize(
    ("words", "hint"), [("ls -la", "Put -- before"), ("--memory 512 ls", "512Mi"), ("--memory 512m ls", "512Mi")]
)
def test_exec_explains_a_mistyped_command(words, hint, capsys):
    with pytest.raises(SystemExit):
        main(["exec", *words.split()])
    assert hint in capsys.readouterr().err
