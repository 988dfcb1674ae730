"""Decides whether a change can lose data. Every resource may hold data, unless its kind is listed here."""

import re
from fnmatch import fnmatchcase

from eco2._cli.preview.differences import Difference, get_value_at_path
from eco2._engine.events import Step
from infra.library._data import holds_data

_STATELESS = {
    "admissionregistration.k8s.io": "*",
    "apiregistration.k8s.io": "*",
    "apps": "DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling": "*",
    "autoscaling.k8s.io": "*",
    "batch": "*",
    "cert-manager.io": "*",
    "cloud.google.com": "BackendConfig",
    "core": "ConfigMap Endpoints LimitRange Pod ResourceQuota Secret Service ServiceAccount",
    "discovery.k8s.io": "*",
    "elbv2.k8s.aws": "*",
    "gateway.networking.k8s.io": "*",
    "kafka.strimzi.io": "KafkaConnect KafkaConnector KafkaUser",
    "keda.sh": "*",
    "monitoring.coreos.com": "Alertmanager AlertmanagerConfig PodMonitor Probe PrometheusRule ServiceMonitor",
    "networking.gke.io": "*",
    "networking.istio.io": "*",
    "networking.k8s.io": "*",
    "policy": "*",
    "postgresql.cnpg.io": "*ImageCatalog Pooler ScheduledBackup",
    "rabbitmq.com": "Binding Exchange Federation *Permission *Policy Shovel User",
    "rbac.authorization.k8s.io": "*",
    "scheduling.k8s.io": "*",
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

_IN_PLACE = re.compile(
    r"(?i)tags|tagsAll|(user)?labels|description|displayName|instance(Class|Type)|nodeType|tier|engineVersion"
    r"|(max)?allocatedStorage|size|iops|\w*throughput\w*|storageType|\w+Window(InDays)?|applyImmediately|\w+VersionUpgrade"
    r"|\w*(parameter|option)GroupName|backup\w*|\w*retention\w*|deletionProtection\w*|\w*finalSnapshot\w*|copyTags\w+"
    r"|force(Destroy|Delete)|multiAz\w*|automaticFailover\w+|monitoring\w+|performanceInsights\w+|\w*securityGroupIds"
    r"|\w+Capacity|billingMode|\w+Seconds|\w*policy|(master)?password|authToken\w*|numCacheClusters|\w+ScalingConfig\w*"
    r"|\w+LogsExports|image(TagMutability|ScanningConfiguration)|enableKeyRotation|ttl|pointInTimeRecovery|acl"
    r"|publiclyAccessible|lifecycle\w+|versioning|cors\w*|maxMessageSize|caCertIdentifier|value|secretString"
)
"""The properties that cloud providers update in place."""
_REPLACING = re.compile(
    r"(?i)\w*(name|identifier|bucket)(Prefix)?|(replicationGroup|cluster|snapshot|vpc|subnet|dataset|secret|table)Id"
    r"|engine(Mode)?|\w*encrypted|atRestEncryption\w+|encryptionConfigurations|kmsKey(Id|Arn)|\w*zones?|region|location"
    r"|project|(hash|range)Key|localSecondaryIndexes|fifo\w+|creationToken|performanceMode|objectLockEnabled"
    r"|keyUsage|\w*keySpec|cidrBlock|ami"
)
"""The properties that identify a resource, or that are fixed when it is created."""
_IDENTITY = re.compile(r"(name|namespace|chart)$|spec\.(name|topicName|vhost|type|rabbitmqClusterReference)\b")
_STORAGE = re.compile(r"(?i)persist|storage|volume")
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
    return step.type.startswith(_GENERATORS) or (bool(_REPLACING.fullmatch(name)) and not _IN_PLACE.fullmatch(name))


def may_move_data(step: Step, change: Difference) -> bool:
    """Returns whether an object's controller may drop data, although the object itself is only updated."""
    is_familiar = holds_data(step.type, step.old) or step.type.endswith(":CustomResourceDefinition")
    return bool(_IDENTITY.match(change.path) or (not is_familiar and _STORAGE.search(change.path)))


def is_in_place(change: Difference) -> bool:
    if change.field in _SIZES and isinstance(change.old, int | float) and isinstance(change.new, int | float):
        return change.new > change.old
    return bool(_IN_PLACE.fullmatch(change.field))
