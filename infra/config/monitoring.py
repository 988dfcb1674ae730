"""Settings of Prometheus and of the alert thresholds."""

import re
from dataclasses import dataclass, replace
from typing import Annotated

from ..library.engine.checks import at_least
from ..library.engine.errors import SettingsError
from ..library.kubernetes.resources import quantity
from ..library.monitoring.prometheus import PrometheusSettings
from ..library.settings.keys import Group, Key
from .resources import Component

DAYS_OF_LONGEST_WINDOW = 3
"""The longest window of the burn-rate alerts, and therefore the minimum retention."""


@dataclass(frozen=True, kw_only=True)
class MonitoringSettings(Component, PrometheusSettings):
    component = "prometheus"
    operator: Annotated[bool, Key("monitoringOperator")]
    release: Annotated[str, Key("prometheusRelease")]
    manifest: Annotated[str, Key("prometheusOperatorManifest")]
    sha256: Annotated[str, Key("prometheusOperatorManifestSha256")]
    version: Annotated[str, Key("prometheusVersion")]
    retention_days: Annotated[int, Key("prometheusRetentionDays", at_least(DAYS_OF_LONGEST_WINDOW))]
    storage: Annotated[str, Key("prometheusStorage", quantity)]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.version and not re.fullmatch(r"\d+\.\d+\.\d+", self.version):
            raise SettingsError(
                f"prometheusVersion must be a full version such as 3.5.0 (got {self.version!r}): Prometheus does not "
                "start with the flags of another version."
            )
        if not re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?", self.release):
            raise SettingsError(f"prometheusRelease must be the name of a Helm release (got {self.release!r}).")


@dataclass(frozen=True, kw_only=True)
class AlertThresholdSettings(Group):
    """Alert thresholds. For the first three, 0 means that ``Settings`` derives the value from the workers' size."""

    queue_messages: Annotated[int, Key("alertQueueMessages", at_least(0))]
    unacked_messages: Annotated[int, Key("alertUnackedMessages", at_least(0))]
    active_tasks: Annotated[int, Key("alertActiveTasks", at_least(0))]
    failures_per_minute: Annotated[int, Key("alertFailuresPerMinute", at_least(1))]
    outbox_seconds: Annotated[int, Key("alertOutboxSeconds", at_least(1))]
    reward_pending_seconds: Annotated[int, Key("alertRewardPendingSeconds", at_least(1))]
    replay_seconds: Annotated[int, Key("alertReplaySeconds", at_least(0))]
    runbooks: Annotated[str, Key("alertRunbooks")]

    def with_default_thresholds(self, threads: int) -> "AlertThresholdSettings":
        """Fills in the thresholds. At full load, each thread holds a message, and the other consumers hold more."""
        return replace(
            self,
            queue_messages=self.queue_messages or max(1000, threads * 2),
            unacked_messages=self.unacked_messages or max(100, threads * 3 // 2),
            active_tasks=self.active_tasks or threads * 95 // 100,
        )
