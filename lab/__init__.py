"""The lab: Kubernetes on one machine, with its builds and fault injection."""

from eco2._top_level import add_moves

from ._former_names import MOVED

add_moves(__name__, MOVED)
