"""Volumes on AWS: the EBS CSI driver, its IAM role and the stack's StorageClass."""

from dataclasses import dataclass

import pulumi
from pulumi_aws.eks import Addon, AddonPodIdentityAssociationArgs
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs
from pulumi_kubernetes.storage.v1 import StorageClass

from ...config.aws import AwsSettings
from ...library.kubernetes.labels import labels
from .iam import MANAGED, TAGS, service_role, trust_of_pods

NAMESPACE = "kube-system"
SERVICE_ACCOUNT = "ebs-csi-controller-sa"
"""The add-on fixes these names."""


@dataclass(frozen=True, kw_only=True)
class EbsArgs:
    settings: AwsSettings
    storage_class: str


class Ebs(pulumi.ComponentResource):
    """Installs the add-ons that the cluster lacks: the Pod Identity agent, which backups use too, and the driver."""

    def __init__(self, name: str, args: EbsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:ebs:Ebs", name, None, opts)
        agent = self._declare_pod_identity_agent(name, args)
        if args.settings.ebs_csi:
            self._declare_csi_driver(name, args, agent)
        self.register_outputs({})

    def _declare_csi_driver(self, name: str, args: EbsArgs, agent: list[Addon]) -> None:
        cluster = args.settings.cluster_name
        role, rights = service_role(
            f"{name}-csi",
            trust=trust_of_pods(cluster, NAMESPACE, SERVICE_ACCOUNT),
            policies={"volumes": f"{MANAGED}/service-role/AmazonEBSCSIDriverPolicy"},
            parent=self,
        )
        driver = Addon(
            f"{name}-csi",
            cluster_name=cluster,
            addon_name="aws-ebs-csi-driver",
            pod_identity_associations=[
                AddonPodIdentityAssociationArgs(role_arn=role.arn, service_account=SERVICE_ACCOUNT)
            ],
            tags=TAGS,
            opts=pulumi.ResourceOptions(parent=self, depends_on=[*rights, *agent]),
        )
        StorageClass(
            args.storage_class,
            metadata=ObjectMetaArgs(name=args.storage_class, labels=labels(args.storage_class, "storage")),
            provisioner="ebs.csi.aws.com",
            parameters={"type": "gp3", "encrypted": "true", "csi.storage.k8s.io/fstype": "ext4"},
            # Create each volume in the zone of the node where its pod is scheduled.
            volume_binding_mode="WaitForFirstConsumer",
            allow_volume_expansion=True,
            # A volume survives the accidental deletion of its claim. Unwanted volumes must be deleted manually.
            reclaim_policy="Retain",
            opts=pulumi.ResourceOptions(parent=self, depends_on=[driver]),
        )

    def _declare_pod_identity_agent(self, name: str, args: EbsArgs) -> list[Addon]:
        """Installs the Pod Identity agent, which gives pods their IAM credentials."""
        if not args.settings.pod_identity_agent:
            return []
        return [
            Addon(
                f"{name}-pod-identity",
                cluster_name=args.settings.cluster_name,
                addon_name="eks-pod-identity-agent",
                tags=TAGS,
                opts=pulumi.ResourceOptions(parent=self),
            )
        ]
