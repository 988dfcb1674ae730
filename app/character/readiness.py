"""What the Character service says of itself: to Kubernetes over HTTP, to its clients by gRPC's health protocol.

Kubernetes hears of the catalogue alone. If it heard of the database too, an outage would take all pods out of the
Service, and their clients would hear nothing instead of a quick UNAVAILABLE.
"""

import threading

from grpc_health.v1.health import OVERALL_HEALTH, HealthServicer
from grpc_health.v1.health_pb2 import HealthCheckResponse
from prometheus_client import Gauge

from app.character.catalogue.snapshot import Catalogue
from app.character.client import SERVICE
from app.db.database import DatabaseWatch
from app.messaging.fanout import FanoutListener

DATABASE_UP = Gauge("character_database_up", "1 while the database takes decisions.")

_STILL_SECONDS = 60
"""Connecting and loading may hold the listener for some 15 s."""

_CHECK_SECONDS = 1.0


class Readiness:
    """Checks once a second what the health protocol says.

    Over all (``""``) the service serves while its catalogue is loaded; under its own name while it could also keep a
    decision. A catalogue that was loaded once is served by for ever: one that may be a change behind is better than
    none.
    """

    def __init__(
        self, said: HealthServicer, catalogue: Catalogue, listener: FanoutListener, database: DatabaseWatch
    ) -> None:
        self._said = said
        self._catalogue = catalogue
        self._listener = listener
        self._database = database
        self._is_going_down = False
        for name in (OVERALL_HEALTH, SERVICE):
            said.set(name, HealthCheckResponse.NOT_SERVING)

    @property
    def is_alive(self) -> bool:
        return self._is_going_down or self._listener.silence_seconds < _STILL_SECONDS

    @property
    def is_ready(self) -> bool:
        return self._catalogue.is_loaded and not self._is_going_down

    @property
    def complaint(self) -> str:
        if self._is_going_down:
            return "going down"
        if not self._catalogue.is_loaded:
            return "the catalogue is not loaded: it takes the broker and the database"
        return "the listener to the catalogue's changes stands still"

    def start(self) -> None:
        self._database.start()
        threading.Thread(target=self._run, name="readiness", daemon=True).start()

    def going_down(self) -> None:
        """From now on it says that it does not serve, whatever is well."""
        self._is_going_down = True
        self._said.enter_graceful_shutdown()

    def _run(self) -> None:
        pause = threading.Event()
        while not self._is_going_down:
            self.look()
            pause.wait(_CHECK_SECONDS)

    def look(self) -> None:
        """Checks once, and says what has come out."""
        is_up = self._database.is_up
        DATABASE_UP.set(is_up)
        for name, is_serving in ((OVERALL_HEALTH, True), (SERVICE, is_up)):
            is_serving = is_serving and self._catalogue.is_loaded
            self._said.set(name, HealthCheckResponse.SERVING if is_serving else HealthCheckResponse.NOT_SERVING)
