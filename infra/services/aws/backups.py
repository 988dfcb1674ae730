"""PostgreSQL's backups on AWS: an IAM role through EKS Pod Identity, and a bucket unless one is configured."""

import json
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_aws import eks, iam, s3

from ...config.backups import BackupSettings
from ..namespaces import POSTGRES as NAMESPACE
from ..postgres.move import CLUSTER as SERVICE_ACCOUNT
from .iam import MANAGED, TAGS, trust_of_pods

BUCKET_PREFIX = "eco2-backups-"
BOUNDARY = f"{MANAGED}/AmazonS3FullAccess"
"""A permissions boundary grants nothing. It stops the deployer from giving the role permissions beyond S3."""
UNDELETE_DAYS = 7
"""How long the bucket keeps an object that was deleted or overwritten."""

_READ = ("s3:GetObject",)
_WRITE = (*_READ, "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload")

Statement = dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class AwsBackupsArgs:
    cluster_name: str
    settings: BackupSettings
    protect: bool


class AwsBackups(pulumi.ComponentResource):
    """The database has to depend on this component, because EKS gives credentials only to pods that start later."""

    url: pulumi.Output[str]
    """The bucket and path that backups are written to."""

    def __init__(self, name: str, args: AwsBackupsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:backups:AwsBackups", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        settings = args.settings
        self.url = pulumi.Output.from_input(settings.url or self._declare_bucket(name, protect=args.protect))
        trust = trust_of_pods(args.cluster_name, NAMESPACE, SERVICE_ACCOUNT)
        role = iam.Role(name, assume_role_policy=trust, permissions_boundary=BOUNDARY, tags=TAGS, opts=child)
        rights = self.url.apply(
            lambda url: _build_policy_document(
                *_build_access_policy(url, _WRITE), *_build_access_policy(settings.restore_url, _READ)
            )
        )
        iam.RolePolicy(name, role=role.id, policy=rights, opts=child)
        eks.PodIdentityAssociation(
            name,
            cluster_name=args.cluster_name,
            namespace=NAMESPACE,
            service_account=SERVICE_ACCOUNT,
            role_arn=role.arn,
            tags=TAGS,
            opts=child,
        )
        self.register_outputs({"url": self.url})

    def _declare_bucket(self, name: str, *, protect: bool) -> pulumi.Output[str]:
        """Creates a bucket and returns its URL. S3 encrypts every new object, which cannot be switched off."""
        # Backups have to outlive their stack, and so does everything that guards them.
        retained = pulumi.ResourceOptions(parent=self, protect=protect or None, retain_on_delete=True)
        bucket = s3.Bucket(name, bucket_prefix=BUCKET_PREFIX, tags=TAGS, opts=retained).id
        private = s3.BucketPublicAccessBlock(
            name,
            bucket=bucket,
            block_public_acls=True,
            block_public_policy=True,
            ignore_public_acls=True,
            restrict_public_buckets=True,
            opts=retained,
        )
        # S3 can refuse concurrent changes to a bucket's configuration, so each waits for the one before.
        tls = s3.BucketPolicy(
            name, bucket=bucket, policy=bucket.apply(_tls_only_policy), opts=_with_dependency(private, retained)
        )
        enabled = s3.BucketVersioningVersioningConfigurationArgs(status="Enabled")
        versions = s3.BucketVersioning(
            name, bucket=bucket, versioning_configuration=enabled, opts=_with_dependency(tls, retained)
        )
        s3.BucketLifecycleConfiguration(
            name, bucket=bucket, rules=[_cleanup_lifecycle_rule()], opts=_with_dependency(versions, retained)
        )
        return pulumi.Output.concat("s3://", bucket)


def _with_dependency(needed: pulumi.Resource, opts: pulumi.ResourceOptions) -> pulumi.ResourceOptions:
    return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[needed]))


def _cleanup_lifecycle_rule() -> s3.BucketLifecycleConfigurationRuleArgs:
    """Removes leftovers only. Barman decides which backups expire."""
    return s3.BucketLifecycleConfigurationRuleArgs(
        id="leftovers",
        status="Enabled",
        filter=s3.BucketLifecycleConfigurationRuleFilterArgs(prefix=""),
        noncurrent_version_expiration=s3.BucketLifecycleConfigurationRuleNoncurrentVersionExpirationArgs(
            noncurrent_days=UNDELETE_DAYS
        ),
        expiration=s3.BucketLifecycleConfigurationRuleExpirationArgs(expired_object_delete_marker=True),
        abort_incomplete_multipart_upload=s3.BucketLifecycleConfigurationRuleAbortIncompleteMultipartUploadArgs(
            days_after_initiation=UNDELETE_DAYS
        ),
    )


def _build_access_policy(url: str, actions: tuple[str, ...]) -> list[Statement]:
    """Barman starts with HeadBucket, which needs s3:ListBucket without a condition on the prefix."""
    if not url:
        return []
    path = url.removeprefix("s3://").rstrip("/")
    return [
        {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": _build_s3_arn(path.partition("/")[0])},
        {"Effect": "Allow", "Action": list(actions), "Resource": _build_s3_arn(f"{path}/*")},
    ]


def _tls_only_policy(bucket: str) -> str:
    return _build_policy_document(
        {
            "Effect": "Deny",
            "Principal": "*",
            "Action": "s3:*",
            "Resource": [_build_s3_arn(bucket), _build_s3_arn(f"{bucket}/*")],
            "Condition": {"Bool": {"aws:SecureTransport": "false"}},
        }
    )


def _build_s3_arn(path: str) -> str:
    return f"arn:aws:s3:::{path}"


def _build_policy_document(*statements: Statement) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})
