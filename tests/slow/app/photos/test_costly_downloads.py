"""A downloaded picture has the same limits as an uploaded one."""

import pytest

from app.state.record import Reason
from app.steps.download import download_photo
from app.steps.running import StepFailed
from tests.common.app.photo_site import site  # noqa: F401
from tests.common.platforms import linux_only


@linux_only
def test_download_beyond_memory_limit_fails_only_its_scan(site):  # noqa: F811
    with pytest.raises(StepFailed, match="MB of memory") as failure:
        download_photo(f"{site}/costly")
    assert failure.value.reason == Reason.MODEL_REJECTED
    assert download_photo(f"{site}/photo")
