"""The brokers' nodes on AWS: an EKS node group across three or more zones, labelled and tainted for RabbitMQ."""

from dataclasses import dataclass

import pulumi
from pulumi_aws import ec2, eks

from ...config.aws import AwsSettings
from ...library.engine.errors import SettingsError
from ...library.kubernetes.placement import DOMAIN
from .iam import MANAGED, TAGS, service_role, trust

ROOT_DEVICE = "/dev/xvda"
"""The root device of Amazon Linux."""
_SCALE_MINUTES, _NODE_MINUTES = 30, 20
"""Time for an update to add and remove its extra nodes, and for each old node, which EKS drains for up to 15 min."""


@dataclass(frozen=True, kw_only=True)
class DataNodesArgs:
    settings: AwsSettings
    domain: str
    brokers: int

    def __post_init__(self) -> None:
        if not self.domain:
            raise SettingsError("rabbitmqNodeDomain is empty, but awsClusterName needs it. Set it to data.")

    @property
    def size(self) -> int:
        """At least one node per broker and per zone, because a broker's volume cannot move to another zone."""
        return max(self.brokers, len(self.settings.subnets))


class DataNodes(pulumi.ComponentResource):
    def __init__(self, name: str, args: DataNodesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:nodes:DataNodes", name, None, opts)
        trusted = trust("ec2.amazonaws.com", ["sts:AssumeRole"])
        role, rights = service_role(f"{name}-node", trust=trusted, policies=node_policies(args), parent=self)
        template = launch_template(name, args, self)
        eks.NodeGroup(
            name,
            cluster_name=args.settings.cluster_name,
            node_group_name=args.domain,
            node_role_arn=role.arn,
            subnet_ids=list(args.settings.subnets),
            ami_type=args.settings.data_ami_type,
            capacity_type="ON_DEMAND",
            launch_template=eks.NodeGroupLaunchTemplateArgs(id=template.id, version=template.latest_version.apply(str)),
            scaling_config=eks.NodeGroupScalingConfigArgs(
                min_size=args.size, desired_size=args.size, max_size=args.size
            ),
            # With one node down, two brokers still form a majority. EKS's default strategy starts the new
            # nodes first, in the zones of the old ones, and raises max_size by itself while it does so.
            update_config=eks.NodeGroupUpdateConfigArgs(max_unavailable=1),
            labels={DOMAIN: args.domain},
            taints=[eks.NodeGroupTaintArgs(key=DOMAIN, value=args.domain, effect="NO_SCHEDULE")],
            tags=TAGS,
            opts=pulumi.ResourceOptions(
                parent=self,
                # A node needs its permissions both to join the cluster and to be drained.
                depends_on=rights,
                # Protected regardless of protectData: EKS deletes all nodes of a group at once, and waits only minutes
                # for a disruption budget. A replacement is unsafe even if the new group is created first.
                protect=True,
                # In an older state without protection, the provider would delete the group first. With this option,
                # EKS rejects the second group's duplicate name, and the first group survives.
                delete_before_replace=False,
                # A new domain updates the label and taint in place. A new name would replace the group.
                ignore_changes=["node_group_name"],
                # The provider's 60 minutes can end before EKS has drained every node.
                custom_timeouts=pulumi.CustomTimeouts(update=f"{_SCALE_MINUTES + _NODE_MINUTES * args.size}m"),
            ),
        )
        self.register_outputs({})


def node_policies(args: DataNodesArgs) -> dict[str, str]:
    """Returns the policies to join the cluster, pull images and, unless the CNI has a role, assign pod addresses."""
    policies = {
        "join": f"{MANAGED}/AmazonEKSWorkerNodePolicy",
        "pull": f"{MANAGED}/AmazonEC2ContainerRegistryPullOnly",
    }
    return policies | ({"cni": f"{MANAGED}/AmazonEKS_CNI_Policy"} if args.settings.cni_on_nodes else {})


def launch_template(name: str, args: DataNodesArgs, parent: pulumi.Resource) -> ec2.LaunchTemplate:
    """Creates the launch template. It holds the instance type, because changing it on the group replaces the group."""
    settings = args.settings
    return ec2.LaunchTemplate(
        name,
        instance_type=settings.data_instance_type,
        update_default_version=True,
        block_device_mappings=[
            ec2.LaunchTemplateBlockDeviceMappingArgs(
                device_name=ROOT_DEVICE,
                ebs=ec2.LaunchTemplateBlockDeviceMappingEbsArgs(
                    volume_type="gp3",
                    volume_size=settings.data_disk_gib,
                    encrypted="true",
                    delete_on_termination="true",
                ),
            )
        ],
        metadata_options=ec2.LaunchTemplateMetadataOptionsArgs(
            http_endpoint="enabled",
            http_tokens="required",
            # With one hop, only host-network pods can obtain the node's credentials.
            http_put_response_hop_limit=1,
        ),
        network_interfaces=[
            ec2.LaunchTemplateNetworkInterfaceArgs(
                device_index=0,
                associate_public_ip_address="false",
                delete_on_termination="true",
                # EKS adds this group automatically only to templates that define no network interface.
                security_groups=[settings.cluster_security_group],
            )
        ],
        tag_specifications=[
            ec2.LaunchTemplateTagSpecificationArgs(resource_type=kind, tags=TAGS | {"Name": f"eco2-{args.domain}"})
            for kind in ("instance", "volume", "network-interface")
        ],
        tags=TAGS,
        opts=pulumi.ResourceOptions(parent=parent),
    )
