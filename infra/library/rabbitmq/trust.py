"""The broker's CA certificate, as a ConfigMap in each of the app's namespaces."""

from collections.abc import Sequence
from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core.v1 import ConfigMap

from ..engine.checks import without_mark
from ..engine.inputs import accepts_inputs, derive
from ..kubernetes.labels import metadata_of

NAME = "rabbitmq-ca"
FOLDER = "/etc/rabbitmq-ca"
KEY = "ca.crt"
COMPONENT = "rabbitmq-ca"


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class BrokerTrustArgs:
    namespaces: Sequence[str]
    """The clients' namespaces."""
    certificates: pulumi.Input[str | None]
    """The PEM text from ``RabbitMQ.ca_certificate``. If empty, the broker has no TLS and nothing is created."""
    config_map: str = NAME
    """The ConfigMap's name. Its key is ``ca.crt``."""


class BrokerTrust(pulumi.ComponentResource):
    """The broker's CA certificate, as a ConfigMap in each client namespace.

    Running pods see changes to the ConfigMap, and use them for new connections.
    """

    def __init__(self, name: str, args: BrokerTrustArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:broker_trust:BrokerTrust", name, None, opts)
        for namespace in args.namespaces if args.certificates else ():
            ConfigMap(
                f"{name}-{namespace}",
                metadata=metadata_of(args.config_map, namespace, namespace, COMPONENT),
                data={KEY: derive(without_mark, args.certificates)},
                opts=pulumi.ResourceOptions(parent=self),
            )
        self.register_outputs({})
