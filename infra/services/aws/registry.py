"""The ECR repository for the application's image."""

from dataclasses import dataclass

import pulumi
from pulumi_aws import ecr

from .iam import TAGS

UNTAGGED = ecr.LifecyclePolicySelectionArgs(
    tag_status=ecr.LifecyclePolicyTagStatus.UNTAGGED,
    count_type=ecr.LifecyclePolicyCountType.SINCE_IMAGE_PUSHED,
    count_unit="days",
    count_number=7,
)
"""Tagged images never expire, because ECR cannot tell which of them a stack still runs."""


@dataclass(frozen=True, kw_only=True)
class RegistryArgs:
    repository: str
    protect: bool


class Registry(pulumi.ComponentResource):
    url: pulumi.Output[str]
    """The repository's URL, which is the image name without a tag."""

    def __init__(self, name: str, args: RegistryArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:registry:Registry", name, None, opts)
        repository = ecr.Repository(
            name,
            name=args.repository,
            # With immutable tags, a node's cached image always matches the registry's.
            image_tag_mutability="IMMUTABLE",
            image_scanning_configuration=ecr.RepositoryImageScanningConfigurationArgs(scan_on_push=True),
            encryption_configurations=[ecr.RepositoryEncryptionConfigurationArgs(encryption_type="KMS")],
            force_delete=False,
            tags=TAGS,
            opts=pulumi.ResourceOptions(parent=self, protect=args.protect or None),
        )
        rule = ecr.LifecyclePolicyRuleArgs(
            rule_priority=1,
            description="pushes that were cut off",
            selection=UNTAGGED,
            action=ecr.LifecyclePolicyActionArgs(type=ecr.LifecyclePolicyActionType.EXPIRE),
        )
        ecr.LifecyclePolicy(
            name,
            repository=repository.name,
            policy=ecr.LifecyclePolicyDocumentArgs(rules=[rule]),
            # A repository has one policy, so deleting the old resource last would remove the new policy.
            opts=pulumi.ResourceOptions(parent=self, delete_before_replace=True),
        )
        self.url = repository.repository_url
        self.register_outputs({"url": self.url})
