"""Looks up the services that app/topology.py declares."""

from ..application import topology
from ..config.settings import Settings
from . import namespaces

BY_NAME = {service.name: service for service in topology.ALL_SERVICES}


def list_running_services(config: Settings) -> list[topology.Service]:
    """Returns the services and Jobs that a stack with these settings runs."""
    optional = {"gateway": config.own_gateway is not None, "builtin-model": config.model.is_builtin}
    return [
        service
        for service in topology.ALL_SERVICES
        if optional.get(service.name, True) and (config.kafka.is_used or topology.Server.KAFKA not in service.uses)
    ]


def is_in_mesh(service: topology.Service) -> bool:
    """Returns whether the service's pods get a sidecar if the stack uses Istio.

    A sidecar would keep a Job from finishing. Character may require mutual TLS, so its clients need a sidecar even if
    their namespace is outside the mesh.
    """
    if service.is_job:
        return False
    return service.namespace in namespaces.APP or topology.Server.CHARACTER in service.uses


def build_mesh_labels(name: str, namespace: str, *, has_mesh: bool) -> dict[str, str]:
    """Returns the pod labels that ask for a sidecar.

    A namespace's label affects only new pods. This one changes the pod template, so switching Istio restarts the pods.
    """
    is_member = namespace in namespaces.APP or (name in BY_NAME and is_in_mesh(BY_NAME[name]))
    return {"sidecar.istio.io/inject": "true"} if has_mesh and is_member else {}
