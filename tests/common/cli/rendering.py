"""Creates the resources of a plan that is rendered."""

from collections.abc import Callable

from eco2._cli.render.plan import PlannedResource

Make = Callable[..., PlannedResource]
