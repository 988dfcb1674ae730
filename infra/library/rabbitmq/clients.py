"""The user, Secret and NetworkPolicies of one client of a ``Vhost``."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast
from urllib.parse import quote

import pulumi
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.networking.v1 import NetworkPolicy

from ..engine.inputs import derive
from ..kubernetes.children import when_ready
from ..kubernetes.credentials import fingerprint, plain_env, secret, secret_env
from ..kubernetes.flows import Flow, Pods
from ..kubernetes.labels import metadata_of
from ..kubernetes.network import may_ask_dns, policy_spec
from ..kubernetes.passwords import persistent_password
from .component import RabbitMQ
from .definitions import Rights
from .users import User, UserArgs

_COMPONENT = "rabbitmq-client"


@dataclass(frozen=True, kw_only=True)
class VhostClient:
    """What your pods need to connect to a vhost. ``Vhost.client`` returns it."""

    env: Sequence[core.EnvVarArgs]
    """Add these variables to your container: ``RABBITMQ_URL``, its parts ``RABBITMQ_HOST``, ``RABBITMQ_PORT``,
    ``RABBITMQ_VHOST``, ``RABBITMQ_USERNAME`` and ``RABBITMQ_PASSWORD``, and ``RABBITMQ_CA``. The last one has the PEM
    certificates to trust, and is empty without TLS. Your pods then wait for the queues and the user, and are replaced
    when a value changes.
    """
    secret_name: pulumi.Output[str]
    """The Secret with the same keys, in the client's namespace. Mount ``RABBITMQ_CA`` from it if you need a file."""


@dataclass(frozen=True, kw_only=True)
class ClientPlan:
    broker: RabbitMQ
    vhost: pulumi.Input[str]
    rights: Rights
    """Its name is that of all of the client's objects."""
    pods: Pods
    has_egress_policy: bool
    opts: pulumi.ResourceOptions

    def declare(self) -> VhostClient:
        name = self.rights.name
        metadata = metadata_of(f"{name}.password", self.broker.namespace, name, _COMPONENT)
        password = persistent_password(f"{name}.password", metadata, self.opts)
        args = UserArgs(service=self.rights, cluster=self.broker.reference, vhost=self.vhost, password=password)
        user = User(name, args, self.opts)
        values = self._build_variables(user.username, password)

        needed = pulumi.ResourceOptions(depends_on=[user, *self._allow_connections()])
        metadata = metadata_of(name, self.pods.namespace, name, _COMPONENT)
        login = secret(name, metadata, values, pulumi.ResourceOptions.merge(self.opts, needed))
        secret_name = when_ready(login, name)
        revision = plain_env({"RABBITMQ_REVISION": fingerprint(*values.values())})
        variables = [secret_env(key, secret_name, key) for key in values]
        return VhostClient(env=[*variables, *revision], secret_name=secret_name)

    def _build_variables(
        self, username: pulumi.Input[str], password: pulumi.Input[str]
    ) -> Mapping[str, pulumi.Input[str]]:
        broker = self.broker
        scheme = derive(lambda pem: "amqps" if pem else "amqp", broker.ca_certificate)
        path = derive(lambda vhost: quote(vhost, safe=""), self.vhost)
        url = derive("{}://{}:{}@{}:{}/{}".format, scheme, username, password, broker.host, broker.port, path)
        return {
            "RABBITMQ_URL": url,
            "RABBITMQ_HOST": broker.host,
            "RABBITMQ_PORT": derive(str, broker.port),
            "RABBITMQ_VHOST": self.vhost,
            "RABBITMQ_USERNAME": username,
            "RABBITMQ_PASSWORD": password,
            "RABBITMQ_CA": broker.ca_certificate,
        }

    def _allow_connections(self) -> list[pulumi.Resource]:
        name = self.rights.name
        broker = self.broker
        flows = [Flow(self.pods, broker.pods, (broker.port,))]
        policies = broker.allow_clients(name, broker.namespace, flows, self.opts, f"{name}.broker")
        if self.has_egress_policy:
            spec = policy_spec(self.pods, flows)
            cast(Any, spec).egress += may_ask_dns(broker.cluster.dns).egress
            metadata = metadata_of(name, self.pods.namespace, name, _COMPONENT)
            policies.append(NetworkPolicy(name, self.opts, metadata=metadata, spec=spec))
        return policies
