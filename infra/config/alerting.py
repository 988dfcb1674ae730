"""Settings of Alertmanager and its receivers."""

import re
from dataclasses import dataclass, field
from typing import Annotated

from ..library.engine.errors import SettingsError
from ..library.monitoring.receivers import AlertReceivers
from ..library.settings.addresses import cidrs, port_numbers
from ..library.settings.keys import Group, Key

URLS = ("alertWebhookUrl", "alertSlackUrl")


def _check_version(name: str, value: str) -> None:
    if value and not re.fullmatch(r"\d+\.\d+\.\d+", value):
        raise SettingsError(f"{name} must be a full version such as 0.28.1 (got {value!r}).")


@dataclass(frozen=True, kw_only=True)
class AlertingSettings(Group):
    """The field names match those of ``AlertReceivers``, which marks the URLs as secrets."""

    webhook_url: Annotated[str, Key("alertWebhookUrl", is_secret=True)] = field(repr=False)
    slack_url: Annotated[str, Key("alertSlackUrl", is_secret=True)] = field(repr=False)
    ports: Annotated[str, Key("alertReceiverPorts", port_numbers)]
    cidrs: Annotated[str, Key("alertReceiverCidrs")]
    namespace: Annotated[str, Key("alertReceiverNamespace")]
    version: Annotated[str, Key("alertmanagerVersion", _check_version)]

    @property
    def receivers(self) -> AlertReceivers | None:
        if not (self.webhook_url or self.slack_url):
            return None
        return _ReceiversFromSettings(
            webhook_url=self.webhook_url or None,
            slack_url=self.slack_url or None,
            ports=port_numbers("alertReceiverPorts", self.ports),
            cidrs=cidrs("alertReceiverCidrs", self.cidrs) if self.cidrs else (),
            namespace=self.namespace,
        )

    def check_prometheus(self, *, is_own: bool) -> None:
        if self.receivers is not None and not is_own:
            raise SettingsError(
                f"{' and '.join(URLS)} need the stack's own Prometheus, but monitoringOperator is false. Unset them, "
                "and add the receiver to the Alertmanager of the cluster's Prometheus instead."
            )


class _ReceiversFromSettings(AlertReceivers):
    def display_name(self, argument: str) -> str:
        return AlertingSettings.keys()[argument][1].name
