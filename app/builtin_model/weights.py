"""Fetches the weights of the built-in model from Hugging Face, or from a copy of its model.safetensors.

Three quarters of that file are the text encoder, which the service does not need. Only two ranges are kept: the header,
and the image encoder at the end.
"""

import argparse
import fcntl
import hashlib
import os
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import BinaryIO

from httpx2 import HTTPError, HTTPStatusError
from huggingface_hub import constants, get_session, hf_hub_url
from huggingface_hub.utils import build_hf_headers  # type: ignore[attr-defined]
from tqdm import tqdm

REPOSITORY = "google/siglip2-base-patch16-224"
REVISION = "75de2d55ec2d0b4efc50b3e9ad70dba96a7b2fa2"
CHECKPOINT = "model.safetensors"

_RANGES = (range(49_024), range(1_129_264_008, 1_500_800_904))
_SHA256 = "6fe38e4e77df5f63da0f0ab0b38bacd10f13122921b8c28c7d2926ad9701c3d9"
"""The checksum of both ranges, concatenated."""
_CHUNK_BYTES = 1024 * 1024
_RETRY_SECONDS = (1, 2, 4, 8)
"""The pauses between consecutive requests that fail without any data."""
_MAX_RETRY_AFTER_SECONDS = 60
_TEMPORARY_STATUSES = (408, 429, 500, 502, 503, 504)

Reader = Callable[[range], Iterator[bytes]]


class WeightsMissing(Exception):
    """The message names the cause and the alternatives in one line."""

    def __init__(self, cause: str) -> None:
        super().__init__(
            f"the built-in model has no weights ({' '.join(cause.split())}). Set MODEL_WEIGHTS to a folder with "
            f"{CHECKPOINT} of {REPOSITORY}, or choose another model with MODEL_BASE_URL or MODEL=stand-in"
        )


def ensure_weights(folder: Path, checkpoint: Path | None = None) -> Path:
    """Returns the verified weights file in ``folder``, and fetches it if needed. Raises ``WeightsMissing``.

    The folder may be read-only if it already contains the weights.
    """
    file = folder / f"siglip2-{REVISION[:12]}.bin"
    try:
        if not _is_intact(file):
            _fetch_weights(file, partial(_read_local_range, checkpoint) if checkpoint else _download_range)
    except HTTPError as error:
        raise WeightsMissing(f"the download failed: {str(error) or type(error).__name__}") from error
    except OSError as error:
        raise WeightsMissing(str(error)) from error
    return file


def _is_intact(file: Path) -> bool:
    if not file.exists():
        return False
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest() == _SHA256


def _fetch_weights(file: Path, read: Reader) -> None:
    """Resumes an interrupted fetch. If several processes call this, one fetches and the others wait."""
    file.parent.mkdir(parents=True, exist_ok=True)
    incomplete = file.with_suffix(".incomplete")
    with file.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if _is_intact(file):
            return
        with incomplete.open("ab") as output:
            _append_remaining(output, read)
        if not _is_intact(incomplete):
            incomplete.unlink()
            raise WeightsMissing(f"the checksum does not match revision {REVISION[:12]}")
        incomplete.replace(file)


def _append_remaining(output: BinaryIO, read: Reader) -> None:
    with tqdm(
        desc="the model's weights",
        total=sum(map(len, _RANGES)),
        initial=output.tell(),
        unit="B",
        unit_scale=True,
        mininterval=1,
        delay=1,
    ) as progress:
        begin = 0
        for byte_range in _RANGES:
            while rest := byte_range[output.tell() - begin :]:
                _append_with_retries(output, partial(read, rest), progress.update)
            begin += len(byte_range)


def _append_with_retries(output: BinaryIO, read: Callable[[], Iterator[bytes]], count: Callable[[int], object]) -> None:
    """Appends at least one byte, with retries. A connection that breaks after it delivered data is not an error."""
    before = output.tell()
    pauses = list(_RETRY_SECONDS)
    while output.tell() == before:
        try:
            for chunk in read():
                count(output.write(chunk))
            if output.tell() == before:
                raise WeightsMissing("the download was empty")
        except HTTPError as error:
            if output.tell() == before:
                if not pauses:
                    raise
                _wait_for_retry(error, pauses.pop(0))


def _wait_for_retry(error: HTTPError, seconds: int) -> None:
    """The server's Retry-After overrides ``seconds``, up to a limit."""
    asked = error.response.headers.get("Retry-After", "") if isinstance(error, HTTPStatusError) else ""
    if asked.isdecimal():
        seconds = min(int(asked), _MAX_RETRY_AFTER_SECONDS)
    tqdm.write(f"the download failed ({str(error) or type(error).__name__}); retrying in {seconds} s", file=sys.stderr)
    time.sleep(seconds)


def _download_range(part: range) -> Iterator[bytes]:
    url = hf_hub_url(REPOSITORY, CHECKPOINT, revision=REVISION)
    headers = {**build_hf_headers(), "Range": f"bytes={part[0]}-{part[-1]}", "Accept-Encoding": "identity"}
    with get_session().stream("GET", url, headers=headers, timeout=constants.HF_HUB_DOWNLOAD_TIMEOUT) as response:
        answer = f"{response.url.host} answered with status {response.status_code}"
        if response.status_code == HTTPStatus.PARTIAL_CONTENT:
            yield from response.iter_bytes()
        elif response.status_code == HTTPStatus.OK:
            if part.start:
                tqdm.write(f"{response.url.host} ignores ranges: skipping {part.start / 1e6:,.0f} MB", file=sys.stderr)
            yield from slice_chunks(part, response.iter_bytes())
        elif response.status_code in _TEMPORARY_STATUSES:
            raise HTTPStatusError(answer, request=response.request, response=response)
        else:
            raise WeightsMissing(answer)


def slice_chunks(part: range, whole_file: Iterator[bytes]) -> Iterator[bytes]:
    position = 0
    for chunk in whole_file:
        yield chunk[max(part.start - position, 0) : part.stop - position]
        position += len(chunk)
        if position >= part.stop:
            return


def _read_local_range(checkpoint: Path, part: range) -> Iterator[bytes]:
    if (size := checkpoint.stat().st_size) != _RANGES[-1].stop:
        raise WeightsMissing(f"the given {CHECKPOINT} has {size:,} bytes instead of {_RANGES[-1].stop:,}")
    with checkpoint.open("rb") as content:
        for start in part[::_CHUNK_BYTES]:
            yield os.pread(content.fileno(), min(_CHUNK_BYTES, part.stop - start), start)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m app.builtin_model.weights", description=__doc__)
    parser.add_argument("folder", type=Path, help="the folder to store the weights in")
    parser.add_argument("checkpoint", type=Path, nargs="?", help=f"a local {CHECKPOINT} (default: download)")
    arguments = parser.parse_args()
    try:
        ensure_weights(arguments.folder, arguments.checkpoint)
    except WeightsMissing as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
