"""Provides a scan's picture in the form in which the model gets it."""

import base64

from app import clients
from app.settings import ImageDownloader
from app.state.record import Reason
from app.state.steps import StepInput
from app.steps.running import StepFailed


def picture_url(inputs: StepInput) -> str:
    """Returns a data URL, or the scan's ``image_url`` if the model has to download it. Raises ``StepFailed``."""
    if inputs.photo is not None:
        return _encode_data_url(inputs.photo)
    if inputs.image_url is None:
        raise StepFailed(Reason.INPUT_EXPIRED, "the photo has expired")
    downloader = clients.models().downloader
    if downloader is ImageDownloader.MODEL:
        return inputs.image_url
    if downloader is ImageDownloader.NONE:
        raise StepFailed(Reason.MODEL_REJECTED, "IMAGE_URL_DOWNLOADER is none, so only uploaded photos can be scanned")
    # Loading aiohttp would slow the start of workers that get only uploads.
    from app.steps.download import download_photo

    return _encode_data_url(download_photo(inputs.image_url))


def _encode_data_url(jpeg: bytes) -> str:
    return f"data:image/jpeg;base64,{base64.b64encode(jpeg).decode()}"
