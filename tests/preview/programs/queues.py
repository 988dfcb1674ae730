"""Declares Eco²'s queues on a broker of the user's, with the first release's import path."""

from infra.topology import Topology, TopologyArgs

Topology("queues", TopologyArgs(namespace="queues", cluster={"name": "mq", "namespace": "mq"}, protect=True))
