"""Reports the Character service's health to Kubernetes over HTTP, and to clients over gRPC.

Readiness depends only on the catalogue. If it included the database, an outage would remove all pods from the Service,
and clients would time out instead of getting UNAVAILABLE at once.
"""

import threading

from grpc_health.v1.health import OVERALL_HEALTH, HealthServicer
from grpc_health.v1.health_pb2 import HealthCheckResponse
from prometheus_client import Gauge

from app.character.catalogue.snapshot import Catalogue
from app.character.client import SERVICE
from app.db.database import DatabaseWatch
from app.messaging.fanout import FanoutListener

DATABASE_UP = Gauge("character_database_up", "1 while the database accepts writes.")

_STALL_SECONDS = 60
"""The liveness threshold. Connecting and loading may block the listener for about 40 s."""

_CHECK_SECONDS = 1.0


class Readiness:
    """Updates the gRPC health status once a second.

    The overall status (``""``) is SERVING once the catalogue is loaded. The status under the service's own name also
    requires a writable database. A loaded catalogue stays in use even if updates stop, because a stale one is better
    than none.
    """

    def __init__(
        self, health_servicer: HealthServicer, catalogue: Catalogue, listener: FanoutListener, database: DatabaseWatch
    ) -> None:
        self._health_servicer = health_servicer
        self._catalogue = catalogue
        self._listener = listener
        self._database = database
        self._is_shutting_down = False
        for name in (OVERALL_HEALTH, SERVICE):
            health_servicer.set(name, HealthCheckResponse.NOT_SERVING)

    @property
    def is_alive(self) -> bool:
        return self._is_shutting_down or self._listener.silence_seconds < _STALL_SECONDS

    @property
    def is_ready(self) -> bool:
        return self._catalogue.is_loaded and not self._is_shutting_down

    @property
    def complaint(self) -> str:
        if self._is_shutting_down:
            return "going down"
        if not self._catalogue.is_loaded:
            return "the catalogue is not loaded: it needs the broker and the database"
        return "the listener for catalogue changes is stuck"

    def start(self) -> None:
        self._database.start()
        threading.Thread(target=self._check_periodically, name="readiness", daemon=True).start()

    def begin_shutdown(self) -> None:
        """Reports NOT_SERVING from now on."""
        self._is_shutting_down = True
        self._health_servicer.enter_graceful_shutdown()

    def _check_periodically(self) -> None:
        pause = threading.Event()
        while not self._is_shutting_down:
            self.update_readiness()
            pause.wait(_CHECK_SECONDS)

    def update_readiness(self) -> None:
        """Checks once and publishes the result."""
        is_up = self._database.is_up
        DATABASE_UP.set(is_up)
        for name, is_serving in ((OVERALL_HEALTH, True), (SERVICE, is_up)):
            is_serving = is_serving and self._catalogue.is_loaded
            self._health_servicer.set(
                name, HealthCheckResponse.SERVING if is_serving else HealthCheckResponse.NOT_SERVING
            )
