"""A ``Topology`` that never deletes its vhost.

The operator cannot tell whether it has created a vhost, or who else has queues in it. So the vhost's object is shared,
like an operator's: every stack that needs it declares it, and no stack deletes it.
"""

from collections.abc import Mapping
from typing import Any

import pulumi

from .._inputs import derive
from ..kubernetes._shared import build_shared_annotations, retain_on_delete
from ..kubernetes.labels import _input_labels
from ._names import to_label_value, unique_name
from .objects import RabbitmqObject
from .topology import Topology, TopologyArgs


class SharedTopology(Topology):
    def __init__(
        self, name: str, args: TopologyArgs, vhost_spec: Mapping[str, Any] | None, opts: pulumi.ResourceOptions
    ) -> None:
        """``vhost_spec`` has further fields for the vhost's object. With None, the vhost must exist."""
        self._vhost_spec = vhost_spec
        super().__init__(name, args, opts)

    def _declare_vhost(self, name: pulumi.Input[str]) -> list[RabbitmqObject]:
        if self._vhost_spec is None:
            return []
        broker = self._args.cluster
        vhost = RabbitmqObject(
            f"{self.pulumi_resource_name}-vhost",
            "Vhost",
            name=derive(unique_name, name, broker["name"], self.pulumi_resource_name),
            namespace=self._args.namespace,
            labels=_input_labels(derive(to_label_value, name), "vhost"),
            annotations=build_shared_annotations(),
            spec={"name": name, **self._vhost_spec, "rabbitmqClusterReference": broker},
            opts=retain_on_delete(pulumi.ResourceOptions(parent=self)),
        )
        return [vhost]
