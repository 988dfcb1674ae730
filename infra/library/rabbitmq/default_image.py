"""Chooses the image of a broker that has no ``eco2:rabbitmqImage``.

A ``Vhost`` needs the version while it is declared, when a provider's cluster may be unknown. So the choice comes from
the state, and the broker then waits until the cluster has confirmed it.
"""

import asyncio
import json
import os
import shlex

import grpc
import pulumi

from eco2._routing.versions import format_version, rabbitmq_image_version

from ..engine.errors import SettingsError, log_refusal, warn_once
from ..engine.program import has_engine
from ..engine.resource_types import BROKER, RABBITMQ_CLUSTER
from ..engine.state import decode_outputs, read_initial_state
from ..kubernetes.api import ClusterReadError
from ..kubernetes.live import LiveCluster
from ..kubernetes.providers import provider_of
from .known_brokers import RENDERED_VARIABLE, KnownBroker, list_cluster_brokers, list_state_brokers
from .versions import NEWEST_IMAGE, choose_image

_NEW_BROKER = f"For a broker without data, use {NEWEST_IMAGE}."


class DefaultImage:
    """Raises ``SettingsError`` if the broker may have data of an unknown series."""

    def __init__(self, name: str, namespace: pulumi.Input[str]) -> None:
        self._name = name
        self._namespace = namespace
        self._earlier = [broker for broker in self._list_known_brokers() if broker.is_at(namespace, name)]
        self.image = choose_image([broker.version for broker in self._earlier])
        if not self.image:
            reason = "its last image has no version in its tag, or brokers of this name run different series."
            raise self._unknown_series_error(reason)

    def confirm(self, component: pulumi.Resource) -> pulumi.Output[list[pulumi.Resource]]:
        """Returns an empty dependency that resolves unless the cluster may have the broker's data in another series."""
        return pulumi.Output.from_input(log_refusal(self._confirm(component)))

    def _list_known_brokers(self) -> list[KnownBroker]:
        if rendered := os.environ.get(RENDERED_VARIABLE):
            if (brokers := json.loads(rendered)) is None:
                raise SettingsError(
                    f"Cannot tell which RabbitMQ series the broker {self._name} needs, because the folder has no "
                    "rendered files yet. Run `eco2 setup` first, or render with the setting rabbitmqImage=IMAGE, "
                    f"which must fit any existing data. {_NEW_BROKER}"
                )
            return [KnownBroker(**broker) for broker in brokers]
        if not has_engine():
            return []
        try:
            state = read_initial_state()
        except grpc.RpcError as error:
            raise self._unknown_series_error(f"the stack's state is unreadable: {error.details()}.") from None
        resources = (resource for resource in state.values() if resource["type"] in (RABBITMQ_CLUSTER, BROKER))
        return list_state_brokers({"type": found["type"], "outputs": decode_outputs(found)} for found in resources)

    async def _confirm(self, component: pulumi.Resource) -> list[pulumi.Resource]:
        if has_engine():
            # The component's dependencies may create its cluster.
            await component.urn.future()
            namespace = await pulumi.Output.from_input(self._namespace).future()
            if namespace and (cluster := await LiveCluster.from_provider(provider_of(component))):
                await self.check_cluster(cluster, namespace)
        return []

    async def check_cluster(self, cluster: LiveCluster, namespace: str) -> None:
        """Raises ``SettingsError`` unless the image fits the broker and the volumes in the cluster."""
        is_known = any(broker.is_at(namespace, self._name) for broker in self._earlier)
        try:
            live = await self._find_in_cluster(cluster, namespace)
        except ClusterReadError as error:
            if is_known:
                return
            refusal = self._unknown_series_error(f"the cluster may have its data, but {error}. {_NEW_BROKER}")
            if not pulumi.runtime.is_dry_run():
                raise refusal from None
            warn_once(f"An update would stop here. {refusal}")
            return
        if live and live.version:
            if not choose_image([live.version, rabbitmq_image_version(self.image)]):
                raise SettingsError(
                    f"The broker {self._name} runs RabbitMQ {format_version(live.version)}, which the stack's state "
                    f"does not show. To keep that series, {_format_remedy(choose_image([live.version]))}"
                )
        elif live and not is_known:
            found = "an image without a version for it" if live.image else "volumes of a former broker of this name"
            raise self._unknown_series_error(f"the cluster has {found}. {_NEW_BROKER}")

    async def _find_in_cluster(self, cluster: LiveCluster, namespace: str) -> KnownBroker | None:
        if found := await cluster.get("RabbitmqCluster.v1beta1.rabbitmq.com", self._name, namespace):
            return KnownBroker.from_object(found)
        kinds = ("persistentvolumeclaims", "persistentvolumes")
        claims, volumes = await asyncio.gather(*(cluster.list_objects(kind, namespace) for kind in kinds))
        former = list_cluster_brokers([], claims, volumes)
        return next((broker for broker in former if broker.is_at(namespace, self._name)), None)

    def _unknown_series_error(self, reason: str) -> SettingsError:
        return SettingsError(
            f"Cannot tell which RabbitMQ series the broker {self._name} needs: {reason} To choose the image, which "
            f"must fit any existing data, {_format_remedy('IMAGE')}"
        )


def _format_remedy(image: str) -> str:
    command = f"pulumi config set --stack {shlex.quote(pulumi.get_stack())} eco2:rabbitmqImage {image}"
    return f"run `{command}`. If you build the Cluster yourself, pass Images(rabbitmq=...) instead."
