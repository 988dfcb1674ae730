"""Decides whether a change can lose data. Every resource may hold data, unless its kind is listed here."""

from fnmatch import fnmatchcase

from eco2._cli.preview.differences import Difference, get_value_at_path, is_asset
from eco2._cli.preview.names import Names
from eco2._engine.events import Step
from infra.library.engine.data_resources import holds_data

_STATELESS = {
    "admissionregistration.k8s.io": "*",
    "apiregistration.k8s.io": "*",
    "apps": "DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling": "*",
    "autoscaling.k8s.io": "*",
    "batch": "*",
    "bitnami.com": "SealedSecret",
    "cert-manager.io": "*",
    "cloud.google.com": "BackendConfig",
    "core": "ConfigMap Endpoints LimitRange Pod ResourceQuota Secret Service ServiceAccount",
    "discovery.k8s.io": "*",
    "elbv2.k8s.aws": "*",
    "external-secrets.io": "*ExternalSecret *SecretStore",
    "gateway.networking.k8s.io": "*",
    "kafka.strimzi.io": "KafkaConnect KafkaConnector KafkaUser",
    "keda.sh": "*",
    "monitoring.coreos.com": "Alertmanager AlertmanagerConfig PodMonitor Probe PrometheusRule ServiceMonitor",
    "networking.gke.io": "*",
    "networking.istio.io": "*",
    "networking.k8s.io": "*",
    "onepassword.com": "OnePasswordItem",
    "policy": "*",
    "postgresql.cnpg.io": "*ImageCatalog Pooler ScheduledBackup",
    "rabbitmq.com": "Binding Exchange Federation *Permission *Policy Shovel User",
    "rbac.authorization.k8s.io": "*",
    "scheduling.k8s.io": "*",
    "secrets-store.csi.x-k8s.io": "SecretProviderClass",
    "secrets.hashicorp.com": "*",
    "security.istio.io": "*",
    "storage.k8s.io": "StorageClass",
    "traefik.io": "*",
    "aws:acm": "*",
    "aws:alb": "*",
    "aws:appautoscaling": "*",
    "aws:backup": "Plan Selection",
    "aws:cloudfront": "Distribution *Policy OriginAccess*",
    "aws:cloudwatch": "*Alarm Dashboard EventRule EventTarget",
    "aws:ec2": "*Gateway LaunchTemplate Route* SecurityGroup* Subnet Tag Vpc VpcEndpoint",
    "aws:ecr": "*Policy",
    "aws:ecs": "Service TaskDefinition",
    "aws:efs": "*Policy MountTarget",
    "aws:eks": "Access* Addon NodeGroup PodIdentityAssociation",
    "aws:elasticache": "ParameterGroup SubnetGroup",
    "aws:iam": "*",
    "aws:kms": "Alias Grant KeyPolicy",
    "aws:lambda": "*",
    "aws:lb": "*",
    "aws:rds": "ClusterInstance OptionGroup *ParameterGroup SubnetGroup",
    "aws:route53": "HealthCheck Record",
    "aws:s3": "BucketAcl* Bucket*Configuration* BucketLogging* BucketNotification BucketOwnershipControls BucketPolicy "
    "BucketPublicAccessBlock BucketVersioning*",
    "aws:sns": "*",
    "aws:sqs": "*Policy",
    "aws:vpc": "SecurityGroup*",
    "cloudflare:index": "DnsRecord Record",
    "docker-build:index": "*",
    "docker:index": "Image",
    "gcp:compute": "Firewall",
    "gcp:dns": "RecordSet",
    "gcp:projects": "IAM*",
    "gcp:serviceaccount": "Account IAM*",
    "pulumi:providers": "*",
}
"""Patterns for the kinds that the program can recreate completely, by Kubernetes API group or provider module.

``holds_data`` takes precedence. It decides about Secrets and StatefulSets.
"""

_IN_PLACE = Names(
    descriptions="tags tagsAll copyTags* labels userLabels description displayName",
    machines="instanceClass instanceType nodeType tier numCacheClusters",
    capacity="?*Capacity ?*ScalingConfig* billingMode maxMessageSize",
    storage="allocatedStorage maxAllocatedStorage size iops *throughput* storageType",
    maintenance="engineVersion *VersionUpgrade ?*Window *WindowInDays applyImmediately",
    settings="*parameterGroupName *optionGroupName ?*Seconds value",
    backups="backup* *finalSnapshot* pointInTimeRecovery versioning",
    uploads="etag sourceHash contentType",
    expiry="*retention* lifecycle?* ttl",
    protection="deletionProtection* forceDestroy forceDelete imageTagMutability imageScanningConfiguration",
    availability="multiAz* automaticFailover?*",
    monitoring="monitoring?* performanceInsights?* *LogsExports",
    access="*policy *securityGroupIds acl cors* publiclyAccessible",
    credentials="password masterPassword authToken* secretString caCertIdentifier enableKeyRotation",
)
"""The properties that cloud providers update in place."""
_REPLACING = Names(
    names="*name *namePrefix *identifier *identifierPrefix *bucket *bucketPrefix creationToken",
    ids="replicationGroupId clusterId datasetId secretId tableId",
    location="*zone *zones region location project vpcId subnetId cidrBlock",
    origin="snapshotId ami",
    modes="engine engineMode fifo?* performanceMode objectLockEnabled",
    encryption="*encrypted atRestEncryption?* encryptionConfigurations kmsKeyId kmsKeyArn keyUsage *keySpec",
    table_keys="hashKey rangeKey localSecondaryIndexes",
)
"""The properties that identify a resource, or that are fixed when it is created."""
_IDENTITY = Names(
    helm_releases="name namespace chart",
    queues_and_topics="spec.name spec.topicName spec.type spec.vhost spec.rabbitmqClusterReference*",
)
"""The paths that tell a controller which data an object stands for."""
_SIZES = ("allocatedStorage", "size")
_GENERATORS = ("random:", "tls:")
"""Any change makes these providers generate a new value."""


def loses_data(step: Step) -> bool:
    """Returns whether deleting or replacing the resource can lose data."""
    return not step.old_options.get("retainOnDelete") and may_hold_data(step)


def may_hold_data(step: Step) -> bool:
    if step.is_kubernetes and step.type.endswith("Patch"):
        return False
    if holds_data(step.type, step.old):
        return True
    if step.kind == "postgresql.cnpg.io/Database":
        return get_value_at_path(step.old, "spec.databaseReclaimPolicy") not in (None, "retain")
    scope, _, kind = step.type.rpartition(":")
    group = scope.partition("/")[0].removeprefix("kubernetes:")
    return not any(fnmatchcase(kind, pattern) for pattern in _STATELESS.get(group, "").split())


def replaces(step: Step, change: Difference) -> bool:
    """Returns whether the real provider is likely to replace the resource. Its stand-in reports only updates."""
    name = change.field
    return step.type.startswith(_GENERATORS) or (name in _REPLACING and name not in _IN_PLACE)


def may_move_data(step: Step, change: Difference) -> bool:
    """Returns whether an object's controller may drop data, although the object itself is only updated."""
    return step.is_kubernetes and may_hold_data(step) and change.path in _IDENTITY


def is_in_place(change: Difference) -> bool:
    if change.field in _SIZES and isinstance(change.old, int | float) and isinstance(change.new, int | float):
        return change.new > change.old
    return change.field in _IN_PLACE or is_asset(change.new)
