"""The base class through which ``PostgreSQL`` and ``Redis`` give apps their variables and network access."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from string import Formatter
from urllib.parse import quote

import pulumi
from pulumi_kubernetes.networking.v1 import NetworkPolicy

from ..engine.errors import SettingsError
from ..engine.inputs import accepts_inputs, derive
from ..kubernetes.children import name_child
from ..kubernetes.flows import Flow, Peer, Pods
from ..kubernetes.labels import metadata_of
from ..kubernetes.names import to_label_value, unique_name
from ..kubernetes.network import COMPONENT, policy_spec


class Store(pulumi.ComponentResource):
    """A server that apps reach with a password."""

    namespace: pulumi.Input[str]
    password: pulumi.Output[str]
    url_template: str
    """Internal: the template of its URL."""
    template_fields: Mapping[str, pulumi.Input[str]]
    """Internal: the fields of templates, except the password."""
    server_ports: Mapping[Pods, int]
    """Internal: the pods that clients connect to, and their ports."""
    databases: Sequence[pulumi.Resource] = ()
    """Internal: the Kubernetes objects whose data an app's migration changes."""
    has_policies: bool = True
    """Internal: false if the namespace's owner manages the policies. A pod's first policy blocks all other clients."""

    @accepts_inputs
    def format(self, template: str) -> "Variable":
        """Returns a value for ``CeleryApp``'s ``uses``. For a resource of your own, its ``value()`` is a secret Output.

        The fields are ``{host}``, ``{port}`` and ``{password}``. ``PostgreSQL`` adds ``{user}`` and ``{database}``. A
        highly available ``Redis`` has ``{sentinels}`` (separated by commas) and ``{primary_name}`` in place of host and
        port.

        Args:
            template: A string such as ``"{host}:{port}"``. In a URL, the password is percent-encoded.
        """
        known = [*self.template_fields, "password"]
        if unknown := [name for name in _list_template_fields(template) if name not in known]:
            listed = ", ".join(f"{{{name}}}" for name in known)
            raise SettingsError(f"The template has the unknown field {{{unknown[0]}}}: use {listed}.")
        return Variable(self, template)

    def as_env_variable(self) -> "Variable":
        """Internal: returns the store's URL."""
        return self.format(self.url_template)

    def list_flows_from_client(self, client: Peer) -> list[Flow]:
        """Internal: returns the connections that a client needs."""
        return [Flow(client, pods, (port,)) for pods, port in self.server_ports.items()]

    def allow_app_connections(
        self, name: str, namespace: pulumi.Input[str], flows: Sequence[Flow], opts: pulumi.ResourceOptions
    ) -> list[pulumi.Resource]:
        """Internal: allows the app ``name`` in ``namespace`` to connect. Returns what its pods must wait for."""
        after = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[self]))
        needed: list[pulumi.Resource] = [self]
        for pods in self.server_ports if self.has_policies else ():
            policy_name = derive(unique_name, pods.name, namespace, name)
            metadata = metadata_of(policy_name, self.namespace, to_label_value(name), COMPONENT)
            spec = policy_spec(pods, flows)
            usual = derive("{}-{}".format, self.namespace, policy_name)
            named = name_child(usual, f"{name}.{pods.name}.{self.server_ports[pods]}", after)
            needed.append(NetworkPolicy(*named, metadata=metadata, spec=spec))
        return needed


@dataclass(frozen=True)
class Variable:
    """The value of an environment variable that contains a store's connection details."""

    store: Store
    template: str

    def value(self) -> pulumi.Output[str]:
        """Returns the filled template, as a secret."""
        return pulumi.Output.secret(derive(self._fill_template, self.store.password, self.store.template_fields))

    def _fill_template(self, password: str, fields: Mapping[str, str]) -> str:
        is_url = "://" in self.template
        return self.template.format(**fields, password=quote(password, safe="") if is_url else password)


def _list_template_fields(template: str) -> list[str]:
    """Returns the template's field names. The error omits the template, which may contain a password."""
    try:
        return [name for _, name, _, _ in Formatter().parse(template) if name is not None]
    except (TypeError, ValueError):
        raise SettingsError('A template must be a string such as "{host}:{port}", with other braces doubled.') from None
