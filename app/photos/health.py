"""Makes a process unready while its photo decoder cannot start."""

from app.photos.pool import DecoderPool
from app.runtime.health import Health


class DecodingHealth:
    """Adds the decoder to a process's readiness. Each probe retries the start, as an unready pod gets no photos."""

    def __init__(self, process: Health, decoders: DecoderPool) -> None:
        self._process = process
        self._decoders = decoders
        self._fault = ""

    @property
    def is_alive(self) -> bool:
        return self._process.is_alive

    @property
    def is_ready(self) -> bool:
        self._fault = self._decoders.check()
        return self._process.is_ready and not self._fault

    @property
    def complaint(self) -> str:
        return self._fault if self._process.is_alive and self._process.is_ready else self._process.complaint
