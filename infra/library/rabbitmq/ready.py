"""Makes the users of a component wait for resources that are not its children."""

from collections.abc import Sequence

import pulumi


class Ready(pulumi.Resource):
    """Waits for ``after``, and for the component's own dependencies.

    Pulumi replaces a dependency on a component with dependencies on its children, so the component needs a child that
    is no component.
    """

    def __init__(
        self, name: str, component: pulumi.Resource, after: pulumi.Input[Sequence[pulumi.Resource]] | None = None
    ) -> None:
        opts = pulumi.ResourceOptions(parent=component, depends_on=after, protect=False)
        super().__init__("eco2:rabbitmq:Ready", name, custom=False, opts=opts)
