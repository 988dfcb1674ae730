"""Tests the AWS resources: there are none without a cluster name, and none of them is open to outsiders."""

from types import SimpleNamespace

import pytest

from infra.config import settings
from infra.library.engine.errors import SettingsError
from infra.services.aws.cloud import cloud
from tests.common.infra.services import NODES_AND_PODS
from tests.common.recording import TEMPLATE_VERSION, RecordedResource, Recording, record
from tests.common.stacks import ROOT, STORES, stack_config

CLUSTER = "eco2-prod"
SUBNETS = ["subnet-0000000a", "subnet-0000000b", "subnet-0000000c"]


def aws_only(**overlay: object) -> Recording:
    """Records only prod's AWS resources, which is much faster than recording the whole stack."""
    return record(lambda: cloud(settings.load()), stack_config("prod", **overlay), "prod")


def template(stack: Recording) -> RecordedResource:
    return stack.one_of_aws("LaunchTemplate")


def trust_statements(role: RecordedResource) -> list[dict[str, object]]:
    """Returns the statements of the role's trust policy."""
    statements: list[dict[str, object]] = role.inputs["assumeRolePolicy"]["Statement"]
    return statements


def attached_policies(stack: Recording, role: str) -> set[str]:
    """Returns the names of the role's managed policies."""
    attached = [resource for resource in stack.of_aws("RolePolicyAttachment") if resource.name.startswith(f"{role}-")]
    return {str(resource.inputs["policyArn"]).rpartition("/")[2] for resource in attached}


def test_no_aws_resources_without_cluster_name(dev: Recording) -> None:
    assert not [resource.name for resource in dev.resources if resource.type.startswith("aws:")]
    assert not dev.of_kind("StorageClass")


def test_data_nodes_span_zones_and_update_one_at_a_time(prod: Recording) -> None:
    group = prod.one_of_aws("NodeGroup").inputs
    assert (group["clusterName"], group["nodeGroupName"]) == (CLUSTER, "data")
    assert group["subnetIds"] == SUBNETS
    assert group["scalingConfig"] == {"minSize": 3, "desiredSize": 3, "maxSize": 3}
    assert group["updateConfig"] == {"maxUnavailable": 1}, "updating two nodes at once would lose the brokers' quorum"
    assert not group.get("forceUpdateVersion"), "EKS would not wait for the brokers' disruption budget"
    assert group["capacityType"] == "ON_DEMAND"


@pytest.mark.parametrize("overlay", [{}, {"protectData": False}], ids=["prod", "without protectData"])
def test_no_update_replaces_or_deletes_the_data_nodes(overlay: dict[str, object]) -> None:
    """tests/preview/test_data_nodes.py tests how the real engine handles these options."""
    group = aws_only(**overlay).one_of_aws("NodeGroup")
    assert group.protected
    assert group.deleted_first is False, "a replacement would delete the old node group first"
    assert group.keeps == {"nodeGroupName"}, "only changes to the name may be ignored"


def test_node_group_depends_on_supporting_resources(prod: Recording) -> None:
    group = prod.one_of_aws("NodeGroup")
    assert group.depends_on >= {
        resource.urn for resource in prod.resources if resource.parent == group.parent and resource != group
    }


def test_node_group_keeps_a_node_in_every_zone() -> None:
    sizes = aws_only(rabbitmqReplicas=1).one_of_aws("NodeGroup").inputs["scalingConfig"]
    assert sizes["minSize"] == 3, "a zone could be left without a node"


def test_data_nodes_follow_the_settings() -> None:
    stack = aws_only(
        rabbitmqReplicas=5,
        rabbitmqNodeDomain="brokers",
        awsDataInstanceType="m7g.xlarge",
        awsDataAmiType="AL2023_ARM_64_STANDARD",
        awsDataDiskGib=77,
    )
    group = stack.one_of_aws("NodeGroup")
    assert group.inputs["scalingConfig"] == {"minSize": 5, "desiredSize": 5, "maxSize": 5}
    assert group.inputs["labels"]["domain"] == group.inputs["taints"][0]["value"] == "brokers"
    assert group.inputs["amiType"] == "AL2023_ARM_64_STANDARD"
    assert group.update_timeout == "130m"
    assert template(stack).inputs["instanceType"] == "m7g.xlarge"
    assert template(stack).inputs["blockDeviceMappings"][0]["ebs"]["volumeSize"] == 77


def test_existing_broker_gets_no_data_nodes() -> None:
    assert not aws_only(rabbitmqExisting="mq", rabbitmqExistingNamespace="mq").of_aws("NodeGroup")


def test_everything_that_a_node_launches_is_tagged(prod: Recording) -> None:
    tags = {item["resourceType"]: item["tags"]["part-of"] for item in template(prod).inputs["tagSpecifications"]}
    assert tags == dict.fromkeys(("instance", "volume", "network-interface"), "eco2")


def test_add_ons_are_installed_in_the_cluster_before_the_storage_class(prod: Recording) -> None:
    needed = prod.dependencies_of(prod.one("StorageClass", "gp3"))
    clusters = {item.inputs["addonName"]: item.inputs["clusterName"] for item in prod.of_aws("Addon") if item in needed}
    assert clusters == {"aws-ebs-csi-driver": CLUSTER, "eks-pod-identity-agent": CLUSTER}


def test_managed_policies_have_their_full_arns(prod: Recording) -> None:
    assert {attachment.inputs["policyArn"] for attachment in prod.of_aws("RolePolicyAttachment")} >= {
        "arn:aws:iam::aws:policy/AmazonEKSWorkerNodePolicy",
        "arn:aws:iam::aws:policy/service-role/AmazonEBSCSIDriverPolicy",
    }


def test_data_nodes_are_reserved_for_brokers(prod: Recording) -> None:
    group = prod.one_of_aws("NodeGroup").inputs
    assert group["labels"] == {"domain": "data"}
    assert group["taints"] == [{"key": "domain", "value": "data", "effect": "NO_SCHEDULE"}]
    (toleration,) = prod.one("RabbitmqCluster", "eco2-rabbitmq").spec["tolerations"]
    assert (toleration["key"], toleration["value"]) == ("domain", "data")


def test_data_node_disk_is_encrypted(prod: Recording) -> None:
    (disk,) = template(prod).inputs["blockDeviceMappings"]
    assert disk["deviceName"] == "/dev/xvda", "the mapping does not apply to the root volume"
    assert (disk["ebs"]["encrypted"], disk["ebs"]["volumeType"]) == ("true", "gp3")
    assert disk["ebs"]["deleteOnTermination"] == "true"


def test_pods_cannot_reach_instance_metadata(prod: Recording) -> None:
    options = template(prod).inputs["metadataOptions"]
    assert (options["httpTokens"], options["httpPutResponseHopLimit"]) == ("required", 1)
    assert options["httpEndpoint"] == "enabled", "the node needs its own credentials to join"


def test_data_node_is_private_and_in_cluster_security_group(prod: Recording) -> None:
    (interface,) = template(prod).inputs["networkInterfaces"]
    assert interface["associatePublicIpAddress"] == "false"
    assert (interface["deviceIndex"], interface["deleteOnTermination"]) == (0, "true")
    assert interface["securityGroups"] == [NODES_AND_PODS], "the node is not in the cluster's security group"
    assert "keyName" not in template(prod).inputs, "the nodes have an SSH key"


def test_node_group_uses_launch_template(prod: Recording) -> None:
    group = prod.one_of_aws("NodeGroup")
    launch_template = template(prod)
    assert group.inputs["launchTemplate"]["id"] == f"{launch_template.name}-id"
    assert group.inputs["launchTemplate"]["version"] == str(TEMPLATE_VERSION), "changes would never reach the nodes"
    assert launch_template.inputs["updateDefaultVersion"] is True
    assert "instanceTypes" not in group.inputs, "changing instanceTypes would replace the whole node group"
    assert launch_template.inputs["instanceType"] == "m7i.large"


def test_node_role_has_worker_ecr_and_cni_policies(prod: Recording) -> None:
    policies = {"AmazonEKSWorkerNodePolicy", "AmazonEC2ContainerRegistryPullOnly", "AmazonEKS_CNI_Policy"}
    assert attached_policies(prod, "data-node") == policies
    role = prod.one_of_aws("Role", "data-node")
    assert prod.one_of_aws("NodeGroup").inputs["nodeRoleArn"] == f"arn:{role.name}"
    assert trust_statements(role) == [
        {"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"}
    ]
    attached = {
        resource.name
        for resource in prod.dependencies_of(prod.one_of_aws("NodeGroup"))
        if "Attachment" in resource.type
    }
    assert len(attached) == 3


def test_node_role_omits_cni_policy_when_disabled() -> None:
    assert "AmazonEKS_CNI_Policy" not in attached_policies(aws_only(awsCniOnNodes=False), "data-node")


def test_ebs_role_trusts_only_cluster_driver(prod: Recording) -> None:
    tags = {
        "aws:RequestTag/eks-cluster-name": CLUSTER,
        "aws:RequestTag/kubernetes-namespace": "kube-system",
        "aws:RequestTag/kubernetes-service-account": "ebs-csi-controller-sa",
    }
    assert trust_statements(prod.one_of_aws("Role", "ebs-csi")) == [
        {
            "Effect": "Allow",
            "Principal": {"Service": "pods.eks.amazonaws.com"},
            "Action": action,
            "Condition": {"StringEquals": tags},
        }
        for action in ("sts:AssumeRole", "sts:TagSession")
    ]
    assert attached_policies(prod, "ebs-csi") == {"AmazonEBSCSIDriverPolicy"}
    (association,) = prod.one_of_aws("Addon", "ebs-csi").inputs["podIdentityAssociations"]
    assert association == {"roleArn": "arn:ebs-csi", "serviceAccount": "ebs-csi-controller-sa"}


def test_ebs_driver_depends_on_role_and_identity_agent(prod: Recording) -> None:
    needed = {
        resource.name
        for resource in prod.dependencies_of(prod.one_of_aws("Addon", "ebs-csi"))
        if resource.type.startswith("aws:")
    }
    assert needed == {"ebs-csi", "ebs-csi-volumes", "ebs-pod-identity"}


def test_volumes_are_encrypted_and_outlive_their_claims(prod: Recording) -> None:
    storage_class = prod.one("StorageClass", "gp3").inputs
    assert storage_class["provisioner"] == "ebs.csi.aws.com"
    assert (storage_class["parameters"]["type"], storage_class["parameters"]["encrypted"]) == ("gp3", "true")
    assert storage_class["reclaimPolicy"] == "Retain", "deleting a claim would delete its data"
    assert storage_class["volumeBindingMode"] == "WaitForFirstConsumer", (
        "the volume could be created in a different zone from its pod"
    )
    assert storage_class["allowVolumeExpansion"] is True


@pytest.mark.parametrize(
    ("kind", "name"), [("RabbitmqCluster", "eco2-rabbitmq"), ("StatefulSet", "redis"), ("StatefulSet", "postgres")]
)
def test_stores_depend_on_storage_class_and_driver(kind: str, name: str, prod: Recording) -> None:
    needed = prod.dependencies_of(prod.one(kind, name))
    assert {resource.name for resource in needed if "StorageClass" in resource.type or "Addon" in resource.type} >= {
        "gp3",
        "ebs-csi",
    }


def test_brokers_come_after_their_nodes(prod: Recording) -> None:
    needed = prod.dependencies_of(prod.one("RabbitmqCluster", "eco2-rabbitmq"))
    assert prod.one_of_aws("NodeGroup") in needed


def test_existing_ebs_driver_is_not_reinstalled() -> None:
    stack = aws_only(awsEbsCsi=False)
    assert not stack.of_aws("Addon")
    assert not stack.of_kind("StorageClass")


@pytest.mark.parametrize(("versions", "shown"), [([], "none"), (["6.0.0"], "6.0.0")])
def test_missing_or_old_aws_sdk_is_refused(versions: list[str], shown: str, monkeypatch: pytest.MonkeyPatch) -> None:
    installed = [SimpleNamespace(version=version) for version in versions]
    monkeypatch.setattr("infra.services.aws.cloud.metadata", SimpleNamespace(distributions=lambda **_: installed))
    with pytest.raises(SettingsError, match=f"needs pulumi-aws .*installed: {shown}"):
        aws_only()


def test_existing_identity_agent_is_not_reinstalled() -> None:
    assert [resource.name for resource in aws_only(awsPodIdentityAgent=False).of_aws("Addon")] == ["ebs-csi"]


def test_ecr_tags_are_immutable_and_scanned(prod: Recording) -> None:
    repository = prod.one_of_aws("Repository")
    assert repository.inputs["name"] == "eco2-app"
    assert repository.inputs["imageTagMutability"] == "IMMUTABLE"
    assert repository.inputs["imageScanningConfiguration"] == {"scanOnPush": True}
    assert repository.inputs["encryptionConfigurations"] == [{"encryptionType": "KMS"}]
    assert repository.inputs["forceDelete"] is False
    assert repository.protected


def test_docs_explain_deleting_nonempty_ecr_repository() -> None:
    section = (ROOT / "docs" / "how-to" / "aws.md").read_text().partition("## Destroy")[2].partition("\n## ")[0]
    assert "aws ecr delete-repository --repository-name eco2-app --force" in section


def test_ecr_lifecycle_expires_no_image_that_a_stack_may_run(prod: Recording) -> None:
    policy = prod.one_of_aws("LifecyclePolicy")
    assert [rule["selection"]["tagStatus"] for rule in policy.inputs["policy"]["rules"]] == ["untagged"]
    assert policy.deleted_first, "a replacement would leave the repository without a policy"


@pytest.mark.parametrize("step", ["ROTATE", "SET"])
def test_elasticache_supports_token_rotate_and_set(step: str) -> None:
    group = aws_only(**STORES, elasticacheTokenUpdate=step).one_of_aws("ReplicationGroup")
    assert group.inputs["authTokenUpdateStrategy"] == step
    assert not group.keeps, "Pulumi would ignore the change of strategy"


def test_elasticache_keeps_no_snapshot_of_photos() -> None:
    assert aws_only(**STORES).one_of_aws("ReplicationGroup").inputs["snapshotRetentionLimit"] == 0


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        ({"elasticacheTokenUpdate": "DELETE"}, "elasticacheTokenUpdate must be one of"),
        ({**STORES, "postgresPassword": "a" * 129}, "postgresPassword must have 128 characters or fewer"),
        ({"awsSubnetIds": "subnet-0000000a,subnet-0000000b"}, "3 subnets or more"),
        ({"awsSubnetIds": "subnet-0000000a,subnet-0000000a,subnet-0000000b"}, "3 subnets or more"),
        ({"awsSubnetIds": ""}, r"3 subnets or more.*docs/how-to/aws.md"),
        ({"awsSubnetIds": "10.0.0.0/24"}, "awsSubnetIds needs an identifier subnet-"),
        ({"awsClusterSecurityGroupId": ""}, "awsClusterSecurityGroupId needs an identifier sg-"),
        ({"awsDataDiskGib": 8}, "20 or more"),
        ({"elasticacheNodeType": "cache.m7g.large"}, "awsVpcId needs an identifier vpc-"),
        ({"awsClusterName": "", "rdsInstanceClass": "db.m7g.large"}, "need awsClusterName"),
        ({"rabbitmqNodeDomain": ""}, "awsClusterName needs it"),
        (STORES | {"postgresHost": "db.example"}, "are both set"),
        (STORES | {"redisPassword": "sixteen.or.more.characters"}, r"redisPassword must not contain \."),
        (STORES | {"postgresPassword": "sixteen/or/more/characters"}, "postgresPassword must not contain /"),
    ],
    ids=lambda value: next(iter(value)) if isinstance(value, dict) else None,
)
def test_invalid_aws_settings_are_rejected(overlay: dict[str, object], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        aws_only(**overlay)


def test_node_update_timeout_covers_eks_drain(prod: Recording) -> None:
    """EKS gives each node 15 minutes to drain, and waits another minute before it terminates the node."""
    group = prod.one_of_aws("NodeGroup")
    assert int(group.update_timeout.removesuffix("m")) > 16 * group.inputs["scalingConfig"]["maxSize"] + 15
