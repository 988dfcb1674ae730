"""Settings of RabbitMQ and its operators."""

from dataclasses import dataclass
from typing import Annotated

from ..library.engine.checks import check_certificates, check_name, one_of
from ..library.engine.errors import SettingsError
from ..library.rabbitmq.cluster import BrokerSettings
from ..library.rabbitmq.flows import OPERATORS_NAMESPACE
from ..library.settings.keys import Key
from .resources import Component

_OWN = "own"
_SHARED = "shared"
_EXISTING = "existing"


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings(Component, BrokerSettings):
    component = "rabbitmq"
    node_domain: Annotated[str, Key("rabbitmqNodeDomain")]
    replicas: Annotated[int, Key("rabbitmqReplicas")]
    storage: Annotated[str, Key("rabbitmqStorage")]
    delay_start_seconds: Annotated[int, Key("rabbitmqDelayStartSeconds")]
    termination_grace_seconds: Annotated[int, Key("rabbitmqTerminationGraceSeconds")]
    tls_secret: Annotated[str, Key("rabbitmqTlsSecret")]
    tls_ca: Annotated[str, Key("rabbitmqTlsCa")]
    operators: Annotated[str, Key("rabbitmqOperators", one_of(_OWN, _SHARED, _EXISTING))]
    operators_namespace: Annotated[str, Key("rabbitmqOperatorsNamespace", check_name)]
    existing: Annotated[str, Key("rabbitmqExisting")]
    existing_namespace: Annotated[str, Key("rabbitmqExistingNamespace")]
    existing_has_policies: Annotated[bool, Key("rabbitmqExistingNetworkPolicies")]

    def __post_init__(self) -> None:
        super().__post_init__()
        BrokerSettings.__post_init__(self)
        if self.existing or self.existing_namespace:
            check_name("rabbitmqExisting", self.existing)
            check_name("rabbitmqExistingNamespace", self.existing_namespace)
        if self.own_operators and self.operators_namespace != OPERATORS_NAMESPACE:
            raise SettingsError(
                "rabbitmqOperatorsNamespace needs rabbitmqOperators existing: the manifests install the operators in "
                f"{OPERATORS_NAMESPACE}."
            )

    @property
    def own_operators(self) -> bool:
        """Whether the stack installs the operators. An existing broker already has them."""
        return self.operators != _EXISTING and not self.existing

    @property
    def shares_operators(self) -> bool:
        return self.own_operators and self.operators == _SHARED

    def check_tls(self) -> None:
        """Validates the TLS settings. The owner of an existing broker manages its certificate."""
        if not self.existing:
            super().check_tls()
        elif self.tls_secret:
            raise SettingsError("rabbitmqTlsSecret cannot be used with rabbitmqExisting: set only rabbitmqTlsCa.")
        elif self.tls_ca:
            check_certificates("rabbitmqTlsCa", self.tls_ca)

    def display_name(self, field: str) -> str:
        return "rabbitmqResources.memoryLimit" if field == "memory_limit" else self.keys()[field][1].name
