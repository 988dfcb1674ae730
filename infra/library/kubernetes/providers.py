"""Finds a component's Kubernetes provider, and keeps an app on the cluster of its broker and stores."""

from collections.abc import Callable, Mapping, Sequence

import pulumi

from ..engine.errors import SettingsError, log_refusal
from ..engine.program import InstalledOperators, current_program
from ..engine.resource_types import NAMESPACE
from .live import LiveCluster

_ANY_TYPE = NAMESPACE


def provider_of(source: pulumi.Resource | pulumi.ResourceOptions | None) -> pulumi.ProviderResource | None:
    """Returns the Kubernetes provider of a resource or of its options. None is the default provider."""
    if not isinstance(source, pulumi.ResourceOptions):
        return source.get_provider(_ANY_TYPE) if source else None
    listed = source.providers.values() if isinstance(source.providers, Mapping) else source.providers or ()
    own = (provider for provider in (*listed, source.provider) if provider and provider.package == "kubernetes")
    return next(own, None) or provider_of(source.parent)


def on_cluster_of(
    servers: Sequence[pulumi.Resource], client: str, opts: pulumi.ResourceOptions | None
) -> pulumi.ResourceOptions:
    """Returns a client's options. Without a provider, it gets that of the first server. Another cluster is refused."""
    provider = provider_of(opts)
    added = pulumi.ResourceOptions()
    if not provider and servers and (provider := provider_of(servers[0])):
        added.providers = [provider]

    async def check_cluster(server: pulumi.Resource) -> pulumi.Resource:
        own, other = [await LiveCluster.from_settings_of(source) for source in (provider, provider_of(server))]
        if not own or not other or (is_same := await own.is_same_as(other)):
            return server
        difference = (
            f"{client} uses {_describe_provider(provider)}, but {server.pulumi_resource_name} uses "
            f"{_describe_provider(provider_of(server))}. They must run on one cluster"
        )
        if is_same is False:
            raise SettingsError(f"{difference}: give both the same provider.")
        pulumi.log.warn(f"{difference}, and Eco² cannot check whether they do.")
        return server

    others = [server for server in servers if provider_of(server) is not provider]
    added.depends_on = [pulumi.Output.from_input(log_refusal(check_cluster(server))) for server in others]
    return pulumi.ResourceOptions.merge(opts, added)


def _describe_provider(provider: pulumi.ProviderResource | None) -> str:
    return f"the Kubernetes provider {provider.pulumi_resource_name!r}" if provider else "the default provider"


def has_operators(component: pulumi.Resource, namespace: str) -> bool:
    """Returns whether the program has already declared the operators of this namespace on the component's cluster."""
    return (namespace, provider_of(component)) in current_program().operators


def install_once(
    component: pulumi.Resource, namespace: str, settings: object, install: Callable[[], list[pulumi.Resource]]
) -> list[pulumi.Resource]:
    """Returns the operators on the component's cluster. Only the first component calls ``install``."""
    operators = current_program().operators
    key = (namespace, provider_of(component))
    name = component.pulumi_resource_name
    if key not in operators:
        operators[key] = InstalledOperators(name, settings, install())
    if operators[key].settings != settings:
        raise SettingsError(
            f"{name} and {operators[key].installer} share the operators in {namespace}, so their cluster arguments "
            "need the same operators."
        )
    return operators[key].resources
