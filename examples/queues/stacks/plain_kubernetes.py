"""An ordinary namespace and Deployment that pass the policy pack. Nothing here uses Eco²."""

from collections.abc import Sequence

import pulumi
from pulumi_kubernetes.apps.v1 import Deployment, DeploymentSpecArgs
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.meta.v1 import LabelSelectorArgs, ObjectMetaArgs
from pulumi_kubernetes.networking.v1 import NetworkPolicy, NetworkPolicySpecArgs


def declare_closed_namespace(name: str) -> core.Namespace:
    """Declares a namespace in which pods have only the connections that further NetworkPolicies allow."""
    namespace = core.Namespace(name, metadata=ObjectMetaArgs(name=name))
    NetworkPolicy(
        name,
        metadata=ObjectMetaArgs(name="default-deny", namespace=namespace.metadata["name"]),
        spec=NetworkPolicySpecArgs(pod_selector=LabelSelectorArgs(), policy_types=["Ingress", "Egress"]),
    )
    return namespace


def declare_deployment(name: str, *, namespace: pulumi.Input[str], image: str, env: Sequence[core.EnvVarArgs]) -> None:
    """Runs one pod with the label app=NAME."""
    metadata = ObjectMetaArgs(name=name, namespace=namespace)
    account = core.ServiceAccount(name, metadata=metadata, automount_service_account_token=False)
    pod = core.PodSpecArgs(
        containers=[build_container(name, image, env)],
        volumes=[core.VolumeArgs(name="tmp", empty_dir=core.EmptyDirVolumeSourceArgs())],
        service_account_name=account.metadata["name"],
        automount_service_account_token=False,
    )
    spec = DeploymentSpecArgs(
        selector=LabelSelectorArgs(match_labels={"app": name}),
        template=core.PodTemplateSpecArgs(metadata=ObjectMetaArgs(labels={"app": name}), spec=pod),
    )
    Deployment(name, metadata=metadata, spec=spec)


def build_container(name: str, image: str, env: Sequence[core.EnvVarArgs]) -> core.ContainerArgs:
    has_recent_heartbeat = core.ExecActionArgs(command=["sh", "-c", "find /tmp/heartbeat -mmin -1 | grep -q ."])
    probe = core.ProbeArgs(exec_=has_recent_heartbeat, timeout_seconds=5, failure_threshold=6)
    return core.ContainerArgs(
        name=name,
        image=image,
        env=env,
        liveness_probe=probe,
        readiness_probe=probe,
        resources=core.ResourceRequirementsArgs(
            requests={"cpu": "20m", "memory": "64Mi"}, limits={"cpu": "500m", "memory": "128Mi"}
        ),
        security_context=core.SecurityContextArgs(
            run_as_non_root=True,
            allow_privilege_escalation=False,
            read_only_root_filesystem=True,
            capabilities=core.CapabilitiesArgs(drop=["ALL"]),
            seccomp_profile=core.SeccompProfileArgs(type="RuntimeDefault"),
        ),
        volume_mounts=[core.VolumeMountArgs(name="tmp", mount_path="/tmp")],
    )
