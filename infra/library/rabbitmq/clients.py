"""The user, Secret and NetworkPolicies of one client or viewer of a ``Vhost``."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast
from urllib.parse import quote

import pulumi
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.networking.v1 import NetworkPolicy

from ..engine.checks import check_labels, check_name
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, derive, validated
from ..kubernetes.children import when_ready
from ..kubernetes.credentials import fingerprint, plain_env, secret, secret_env
from ..kubernetes.flows import Addresses, Flow, Pods
from ..kubernetes.labels import metadata_of
from ..kubernetes.network import may_ask_dns, policy_spec
from ..kubernetes.passwords import persistent_password
from ..kubernetes.providers import provider_of
from .component import RabbitMQ
from .definitions import Rights
from .load_balancer import GUIDE, find_load_balancer, parse_ranges, require_tls
from .users import User, UserArgs

_COMPONENT = "rabbitmq-client"
_VIEWER_TAG = "management"
"""Shows a user the vhosts in which it has permissions, even empty ones. The tag ``monitoring`` would show all."""


@dataclass(frozen=True, kw_only=True)
class VhostClient:
    """What ``Vhost.client`` returns."""

    env: Sequence[core.EnvVarArgs]
    """Add these to your container: ``RABBITMQ_URL``, ``RABBITMQ_HOST``, ``RABBITMQ_PORT``, ``RABBITMQ_VHOST``,
    ``RABBITMQ_USERNAME``, ``RABBITMQ_PASSWORD`` and ``RABBITMQ_CA`` (PEM). A changed value replaces your pods. Empty
    with ``addresses``.
    """
    secret_name: pulumi.Output[str]
    """The Secret with the same keys. With ``addresses``, it is in the broker's namespace, and has only ``password``."""
    url: pulumi.Output[str]
    """The AMQP URL, with the login."""
    password: pulumi.Output[str]
    """The password alone."""
    host: pulumi.Input[str]
    """The host in the URL."""


@dataclass(frozen=True, kw_only=True)
class VhostViewer:
    """What ``Vhost.viewer`` returns."""

    username: pulumi.Input[str]
    """``NAMESPACE.COMPONENT.VIEWER``, with the broker's namespace."""
    password: pulumi.Output[str]
    """The generated password."""


def locate_client(
    name: str,
    namespace: pulumi.Input[str],
    pods: Mapping[str, pulumi.Input[str]] | None,
    addresses: InputList[str] | None,
    *,
    has_egress_policy: bool,
) -> Pods | Addresses:
    """Validates the arguments of ``Vhost.client`` that say where the client runs."""
    if addresses is not None:
        if namespace or pods is not None or has_egress_policy:
            raise SettingsError(
                f"The client {name!r} has addresses, so it is outside the cluster. Remove namespace, pods and "
                "egress_policy."
            )
        return Addresses(derive(parse_ranges, name, addresses))
    if pods is None:
        raise SettingsError(
            f"The client {name!r} needs namespace and pods. Outside the cluster, it needs the ranges that it connects "
            f"from, as in addresses=['10.20.0.0/16']. {GUIDE}"
        )
    namespace, labels = validated(_check_pods, namespace, pods)
    return Pods(namespace, name, tuple(labels.items()))


def _check_pods(namespace: object, labels: object) -> None:
    check_name("A client's namespace", namespace)
    check_labels("A client's pods", labels)


@dataclass(frozen=True, kw_only=True)
class ClientPlan:
    broker: RabbitMQ
    vhost: pulumi.Input[str]
    rights: Rights
    """Its name is that of all of the user's objects."""
    opts: pulumi.ResourceOptions

    def declare_viewer(self) -> VhostViewer:
        user, password = self._declare_user(tags=[_VIEWER_TAG])
        return VhostViewer(username=user.username, password=password)

    def declare_client(self, peer: Pods | Addresses, *, has_egress_policy: bool) -> VhostClient:
        if isinstance(peer, Addresses):
            return self._declare_outside_client(peer)
        name = self.rights.name
        user, password = self._declare_user()
        values = self._build_variables(user.username, password, self.broker.host)

        policies = [*self._allow_ingress(peer), *([self._allow_egress(peer)] if has_egress_policy else [])]
        needed = pulumi.ResourceOptions(depends_on=[user, *policies])
        metadata = metadata_of(name, peer.namespace, name, _COMPONENT)
        login = secret(name, metadata, values, pulumi.ResourceOptions.merge(self.opts, needed))
        secret_name = when_ready(login, name)
        revision = plain_env({"RABBITMQ_REVISION": fingerprint(*values.values())})
        variables = [secret_env(key, secret_name, key) for key in values]
        return VhostClient(
            env=[*variables, *revision],
            secret_name=secret_name,
            url=when_ready(login, values["RABBITMQ_URL"]),
            password=password,
            host=self.broker.host,
        )

    def _declare_outside_client(self, peer: Addresses) -> VhostClient:
        name = self.rights.name
        derive(require_tls, name, self.broker, self.broker.ca_certificate)
        user, password = self._declare_user()
        self._allow_ingress(peer)
        balancer = find_load_balancer(self.broker, provider_of(self.opts))
        balancer.admit(name, peer.cidrs)
        url = self._build_variables(user.username, password, balancer.host)["RABBITMQ_URL"]
        return VhostClient(
            env=[],
            secret_name=when_ready(user, self._password_name),
            url=when_ready(user, url),
            password=password,
            host=balancer.host,
        )

    @property
    def _password_name(self) -> str:
        return f"{self.rights.name}.password"

    def _declare_user(self, tags: Sequence[str] = ()) -> tuple[User, pulumi.Output[str]]:
        name = self.rights.name
        metadata = metadata_of(self._password_name, self.broker.namespace, name, _COMPONENT)
        password = persistent_password(self._password_name, metadata, self.opts)
        cluster = self.broker.reference
        args = UserArgs(service=self.rights, cluster=cluster, vhost=self.vhost, password=password, tags=tags)
        return User(name, args, self.opts), password

    def _build_variables(
        self, username: pulumi.Input[str], password: pulumi.Input[str], host: pulumi.Input[str]
    ) -> Mapping[str, pulumi.Input[str]]:
        broker = self.broker
        scheme = derive(lambda pem: "amqps" if pem else "amqp", broker.ca_certificate)
        path = derive(lambda vhost: quote(vhost, safe=""), self.vhost)
        url = derive("{}://{}:{}@{}:{}/{}".format, scheme, username, password, host, broker.port, path)
        return {
            "RABBITMQ_URL": url,
            "RABBITMQ_HOST": host,
            "RABBITMQ_PORT": derive(str, broker.port),
            "RABBITMQ_VHOST": self.vhost,
            "RABBITMQ_USERNAME": username,
            "RABBITMQ_PASSWORD": password,
            "RABBITMQ_CA": broker.ca_certificate,
        }

    def _list_flows(self, peer: Pods | Addresses) -> list[Flow]:
        return [Flow(peer, self.broker.pods, (self.broker.port,))]

    def _allow_ingress(self, peer: Pods | Addresses) -> list[pulumi.Resource]:
        name = self.rights.name
        broker = self.broker
        return broker.allow_clients(name, broker.namespace, self._list_flows(peer), self.opts, f"{name}.broker")

    def _allow_egress(self, pods: Pods) -> pulumi.Resource:
        name = self.rights.name
        spec = policy_spec(pods, self._list_flows(pods))
        cast(Any, spec).egress += may_ask_dns(self.broker.cluster.dns).egress
        return NetworkPolicy(name, self.opts, metadata=metadata_of(name, pods.namespace, name, _COMPONENT), spec=spec)
