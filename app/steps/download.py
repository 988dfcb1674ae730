"""Turns a scan's ``image_url`` into a photo like an uploaded one.

Some model servers refuse URLs. Others follow a URL's redirects into the private network in which they run.
"""

import asyncio
import threading
from io import BytesIO

from app import clients
from app.domain.problem import Problem
from app.model_client.errors import RETRY, Action, Cause, Decision
from app.photos.download import DownloadFailed, download_public_url
from app.photos.pool import DecodersBusy
from app.photos.refusals import DecoderUnavailable
from app.state.record import Reason
from app.steps.running import StepFailed

_SLOTS = threading.BoundedSemaphore(32)
"""Limits the downloaded pictures in memory, each of which may have 10 MB."""
_HOLD = Decision(Action.HOLD, Cause.BUSY, clients.PHOTO_WAIT_SECONDS)


def download_photo(url: str) -> bytes:
    """Returns the picture as a small JPEG without metadata. Raises ``StepFailed``."""
    if not _SLOTS.acquire(timeout=clients.PHOTO_WAIT_SECONDS):
        raise StepFailed(Reason.MODEL_UNAVAILABLE, "too many pictures are being downloaded", _HOLD)
    try:
        content = asyncio.run(download_public_url(url))
        return clients.photo_decoders().prepare(BytesIO(content))
    except DecodersBusy:
        raise StepFailed(Reason.MODEL_UNAVAILABLE, "too many pictures are being decoded", _HOLD) from None
    except DecoderUnavailable as error:
        raise StepFailed(Reason.MODEL_UNAVAILABLE, str(error), RETRY) from None
    except DownloadFailed as failure:
        if failure.may_pass:
            raise StepFailed(Reason.MODEL_UNAVAILABLE, str(failure), RETRY) from None
        raise StepFailed(Reason.MODEL_REJECTED, str(failure)) from None
    except Problem as problem:
        raise StepFailed(Reason.MODEL_REJECTED, problem.detail) from None
    finally:
        _SLOTS.release()
