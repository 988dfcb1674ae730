"""Tests which changes of the settings run the Jobs again."""

import pytest

from tests.common.infra import variants
from tests.common.infra.services import JOBS, job
from tests.common.recording import Recording
from tests.common.stacks import run_stack


@pytest.mark.parametrize("name", JOBS)
def test_new_image_changes_job_name(name: str, dev: Recording) -> None:
    newer = run_stack("dev", **variants.NEW_IMAGE_AND_KEY)
    before, after = (job(stack, name).metadata["name"] for stack in (dev, newer))
    assert before.startswith(f"{name}-")
    assert before != after, "the Job keeps its name, so it would not run again"
    assert job(dev, name).urn == job(newer, name).urn, "the URN changed with the image"


@pytest.mark.parametrize("name", JOBS)
def test_unrelated_setting_does_not_change_job(name: str, dev: Recording) -> None:
    other = run_stack("dev", **variants.NEW_DATABASE_PASSWORD)
    assert job(other, name).inputs == job(dev, name).inputs
