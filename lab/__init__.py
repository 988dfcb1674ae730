"""The lab: Kubernetes on one machine, with its builds and fault injection."""
