"""The first and last steps of process startup."""

import gc

from app import tracing
from app.runtime import dns
from app.runtime.logs import configure_logging
from app.settings import ProcessSettings


def configure_process(service: str, settings: ProcessSettings) -> None:
    """Sets up the logging, the DNS fallback and the tracing of the process."""
    configure_untraced_process(settings)
    tracing.configure_tracing(service, settings.otel_exporter_otlp_endpoint)


def configure_untraced_process(settings: ProcessSettings) -> None:
    configure_logging(settings.log_level)
    dns.install()


def freeze_gc() -> None:
    """Excludes all objects loaded so far from garbage collection, because they live until the process exits.

    Otherwise, every full collection would scan them and pause the process: for 50 ms in the API, and 70 ms in a worker.
    """
    gc.freeze()
    # This ends the postponement in app/__init__.py. Before the freeze, it would take 0.1 s and find little.
    gc.collect()
