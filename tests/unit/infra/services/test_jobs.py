"""Tests that Jobs run once per image, are awaited, and are kept so that a failure can be diagnosed."""

from typing import Any

import pytest

from tests.common.infra.services import JOBS, job
from tests.common.recording import Recording


def template(stack: Recording, name: str) -> dict[str, Any]:
    found: dict[str, Any] = job(stack, name).spec["template"]["spec"]
    return found


@pytest.mark.parametrize("name", JOBS)
def test_finished_job_is_kept(name: str, each_stack: Recording) -> None:
    assert "ttlSecondsAfterFinished" not in job(each_stack, name).spec, "the next update would recreate the deleted Job"


@pytest.mark.parametrize("name", JOBS)
def test_job_is_awaited_and_replaced_after_failure(name: str, each_stack: Recording) -> None:
    assert job(each_stack, name).metadata["annotations"] == {"pulumi.com/replaceUnready": "true"}


@pytest.mark.parametrize("name", JOBS)
def test_job_has_active_deadline(name: str, each_stack: Recording) -> None:
    assert job(each_stack, name).spec["activeDeadlineSeconds"] < 600, (
        "the Job's deadline must be shorter than Pulumi's timeout"
    )


@pytest.mark.parametrize("name", JOBS)
def test_each_attempt_of_a_job_leaves_its_log(name: str, each_stack: Recording) -> None:
    assert template(each_stack, name)["restartPolicy"] == "Never"
    assert job(each_stack, name).spec["backoffLimit"] >= 1, "the Job is not retried"


def test_no_service_selects_job_pods(each_stack: Recording) -> None:
    labels = [job(each_stack, name).spec["template"]["metadata"]["labels"].items() for name in JOBS]
    for service in each_stack.of_kind("Service"):
        assert not any(service.spec["selector"].items() <= found for found in labels), service.name


@pytest.mark.parametrize("name", JOBS)
def test_old_job_is_deleted_first_so_that_a_rollback_can_reuse_its_name(name: str, dev: Recording) -> None:
    assert job(dev, name).deleted_first
