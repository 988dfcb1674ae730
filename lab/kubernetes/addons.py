"""Renders the lab's add-ons: DNS, volumes, the model stand-in, and the optional ones."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict
from pathlib import Path
from string import Template
from typing import Any

import yaml

from eco2._libyaml import SafeLoader
from lab.builder import tools
from lab.builder.images import KEDA, METRICS_SERVER, S3, TRAEFIK
from lab.kubernetes import s3, traefik
from lab.kubernetes.node_agents import VOLUMES
from lab.kubernetes.nodes import CONTROL, CONTROL_TAINT, DNS_ADDRESS

KAFKA = "kafka"
"""The name of the add-on's namespace, file and image."""
MODEL = "model"
"""The name of the add-on's namespace, file and image."""
NAMESPACES = ("kube-system", "local-path-storage", MODEL, KAFKA, s3.NAME, traefik.NAME, "keda")
AUTOSCALERS = {tools.KEDA: KEDA[0], tools.METRICS_SERVER: METRICS_SERVER}
"""One image of each autoscaler. Their manifests come from their sources (builder/manifests.py)."""
_IMAGES = ("coredns", "local-path-provisioner", "python", MODEL, KAFKA, S3, TRAEFIK)
_DNS_TTL_OF_EKS, _DNS_TTL_OF_GKE = 5, 30
"""DNS cache times in seconds. The stack for fault tests gets the longer one."""
_HOST = "kubernetes.io/hostname"

Object = dict[str, Any]


def render_addon_manifests(
    folder: Path,
    reference: Callable[[str], str],
    *,
    with_kafka: bool = False,
    with_model: bool = True,
    with_traefik: bool = False,
    s3_keys: s3.Keys | None = None,
    high_availability: bool = False,
) -> str:
    """Return the add-ons' manifests as one YAML stream. ``reference`` returns an image's full name."""
    wanted = {KAFKA: with_kafka, MODEL: with_model, TRAEFIK: with_traefik}
    wanted |= dict.fromkeys((s3.NAME, S3), s3_keys is not None)
    values = {name.replace("-", "_"): reference(name) for name in _IMAGES if wanted.get(name, True)}
    values |= {"dns_address": str(DNS_ADDRESS), "volumes": VOLUMES, **(asdict(s3_keys) if s3_keys else {})}
    values["traefik_address"] = traefik.ADDRESS
    values["dns_ttl"] = str(_DNS_TTL_OF_GKE if high_availability else _DNS_TTL_OF_EKS)
    files = [file for file in sorted(folder.glob("*.yaml")) if wanted.get(file.stem, True)]
    return "\n---\n".join(Template(file.read_text()).substitute(values) for file in files)


def parse_objects(stream: str) -> list[Object]:
    return [obj for obj in yaml.load_all(stream, SafeLoader) if obj]


def use_own_images(objects: Iterable[Object], reference: Callable[[str], str]) -> None:
    """Give each container of a released manifest the lab's image that has the container's name."""
    for deployment in _deployment_specs_by_name(objects).values():
        for container in deployment["template"]["spec"]["containers"]:
            container |= {"image": reference(container["name"]), "imagePullPolicy": "Never"}


def place_for_high_availability(objects: Iterable[Object]) -> None:
    """Prefer the control node for add-ons, so that they survive a worker's failure, and run DNS on two nodes.

    An add-on whose volume is on another node stays there.
    """
    deployments = _deployment_specs_by_name(objects)
    on_control = {"matchExpressions": [{"key": _HOST, "operator": "In", "values": [CONTROL]}]}
    for deployment in deployments.values():
        preferred = [{"weight": 100, "preference": on_control}]
        deployment["template"]["spec"] |= {
            "tolerations": [{**CONTROL_TAINT, "operator": "Equal"}],
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}},
        }
    dns = deployments["coredns"]
    anti_affinity = [{"topologyKey": _HOST, "labelSelector": dns["selector"], "matchLabelKeys": ["pod-template-hash"]}]
    dns["replicas"] = 2
    dns["template"]["spec"]["affinity"]["podAntiAffinity"] = {
        "requiredDuringSchedulingIgnoredDuringExecution": anti_affinity
    }


def _deployment_specs_by_name(objects: Iterable[Object]) -> Mapping[str, Object]:
    """Return the specs of the Deployments, by name."""
    return {obj["metadata"]["name"]: obj["spec"] for obj in objects if obj["kind"] == "Deployment"}
