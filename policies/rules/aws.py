"""Rules for AWS resources: encryption, private access and least privilege."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_network
from typing import Any

from ..iam import find_wildcards, list_iam_statements
from ..resources import UNKNOWN, Part, Resource, Stack, as_mapping, as_sequence
from ..rule import Setting, Violations, is_named, rule
from ..workloads import CLUSTER

TEMPLATE = "aws:ec2:LaunchTemplate"
NODES = "aws:eks:NodeGroup"
REPOSITORY = "aws:ecr:Repository"
PUBLIC_REPOSITORY = "aws:ecrpublic:Repository"
CACHE = "aws:elasticache:ReplicationGroup"
DATABASE = "aws:rds:Instance"
_AURORA_INSTANCE = "aws:rds:ClusterInstance"
DATABASE_PARAMETERS = "aws:rds:ParameterGroup"
BUCKET = "aws:s3:Bucket"
BUCKET_POLICY = "aws:s3:BucketPolicy"
ACCESS_BLOCK = "aws:s3:BucketPublicAccessBlock"
SECURITY_GROUPS = ("aws:ec2:SecurityGroup", "aws:ec2:DefaultSecurityGroup")

Fields = Mapping[str, Mapping[str, tuple[Any, ...]]]
"""The allowed values of each property, by kind. Messages ask for the first value. None means that it may be unset."""

ENCRYPTED: Fields = {
    TEMPLATE: {"blockDeviceMappings[].ebs.encrypted": (True,)},
    "aws:ebs:Volume": {"encrypted": (True,)},
    CACHE: {"atRestEncryptionEnabled": (True,)},
    DATABASE: {"storageEncrypted": (True,)},
}
STORAGE_CONVENTIONS: Fields = {
    TEMPLATE: {"blockDeviceMappings[].ebs.volumeType": ("gp3",)},
    "aws:ebs:Volume": {"type": ("gp3",)},
    # ECR also encrypts without a KMS key, but then nobody can audit or revoke the key.
    REPOSITORY: {"encryptionConfigurations[].encryptionType": ("KMS", "KMS_DSSE")},
}
PRIVATE: Fields = {
    TEMPLATE: {"networkInterfaces[].associatePublicIpAddress": (False,)},
    DATABASE: {"publiclyAccessible": (False,)},
}

_PUBLIC_ACLS = ("public-read", "public-read-write", "authenticated-read")
"""The last one admits every AWS account."""
FORCE_TLS = "rds.force_ssl"
TAGGED_BY_TEMPLATE = {"instance", "volume"}
"""The resources that a launch template creates. They do not inherit the template's own tags."""
PRIVATE_NETWORKS = tuple(
    map(ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7", "fe80::/10"))
)
"""The non-public ranges of RFC 1918, 6598, 4193 and 4291."""
MANAGED = "arn:aws:iam::aws:policy"
BROAD_POLICIES = ("*/AdministratorAccess*", "*/PowerUserAccess", "*FullAccess*")
OBJECTS = re.compile(r"arn:[a-z-]+:s3:::[^*?/]+/([^*?]+/)?\*")
"""Every object below one path of one bucket. Objects that do not exist yet cannot be named otherwise."""
BLOCKS = ("blockPublicAcls", "blockPublicPolicy", "ignorePublicAcls", "restrictPublicBuckets")
UNTAGGABLE = [
    "aws:iam:RolePolicyAttachment",
    "aws:iam:RolePolicy",
    "aws:ecr:LifecyclePolicy",
    ACCESS_BLOCK,
    BUCKET_POLICY,
    "aws:s3:BucketVersioning",
    "aws:s3:BucketLifecycleConfiguration",
]
DOMAIN = Setting("data", "label and taint of the brokers' nodes, or empty without dedicated nodes")


@rule(*ENCRYPTED, REPOSITORY, remedy="Set this argument of the resource. On an existing resource, that may replace it")
def require_encrypted_storage(resource: Resource) -> Violations:
    """AWS encrypts every disk and store. Eco²'s own disks are of the type gp3, and its images use a KMS key."""
    yield from resource.must_have(ENCRYPTED.get(resource.kind, {}))
    if resource.is_eco2:
        yield from resource.must_have(STORAGE_CONVENTIONS.get(resource.kind, {}))


@rule(
    CACHE,
    DATABASE_PARAMETERS,
    remedy="Set transit_encryption_enabled, or the parameter rds.force_ssl",
)
def require_encrypted_connections(resource: Resource) -> Violations:
    """Stores on AWS accept only TLS connections."""
    if resource.kind == CACHE:
        yield from resource.must_have(
            {"transitEncryptionEnabled": (True,), "transitEncryptionMode": ("required", None)}
        )
    elif str(resource.get("family")).startswith("postgres"):
        # Newer PostgreSQL versions force TLS by default, but a parameter group may be for an older one.
        found = [parameter for parameter in resource.list_items("parameters") if parameter.get("name") == FORCE_TLS]
        for parameter in found:
            yield from parameter.must_be("value", "1", 1, wanted=f"1, for {FORCE_TLS}")
        if not found:
            yield resource.make_violation("parameters", f"{FORCE_TLS} = 1 among them")


@rule(
    TEMPLATE,
    remedy="Set it in the launch template's metadata_options",
    hops=Setting(1, "the maximum hop limit; 1 keeps responses on the node"),
)
def require_instance_tokens(template: Resource, hops: int) -> Violations:
    """Nodes require IMDSv2 with one hop, so that pods and forged requests cannot get the node's role."""
    options = template.get_part("metadataOptions")
    if options.get("httpEndpoint") != "disabled":
        yield from options.must_be("httpTokens", "required")
        found = options.get("httpPutResponseHopLimit")
        if not isinstance(found, int) or found > hops:
            yield options.make_violation("httpPutResponseHopLimit", f"at most {hops}")


@rule("aws:*", remedy="Name each action, ARN and principal")
def forbid_wildcard_rights(resource: Resource) -> Violations:
    """IAM policies allow no wildcard actions, resources or principals, except for the objects under an S3 path."""
    for statement in list_iam_statements(resource):
        if statement.get("effect") != "Allow":
            continue
        for element in ("Action", "Resource", "Principal"):
            if found := [
                wildcard
                for wildcard in find_wildcards(statement.get(element.lower()))
                if not OBJECTS.fullmatch(wildcard)
            ]:
                yield statement.make_violation(element, "full names, without * and ?", ", ".join(found))
            if (rest := statement.get(f"not{element.lower()}")) is not None:
                yield statement.make_violation(f"Not{element}", f"{element}, which names what is allowed", rest)


@rule(
    "aws:iam:*",
    remedy="Attach a smaller policy, or add this one to the setting policies in policies/<stack>.json",
    policies=Setting(
        [
            f"{MANAGED}/AmazonEKSWorkerNodePolicy",
            f"{MANAGED}/AmazonEC2ContainerRegistryPullOnly",
            f"{MANAGED}/AmazonEKS_CNI_Policy",
            f"{MANAGED}/service-role/AmazonEBSCSIDriverPolicy",
        ],
        "ARNs, as patterns",
    ),
)
def limit_managed_policies(resource: Resource, policies: list[str]) -> Violations:
    """Managed policies need approval if they grant full access, or if they are for Eco²'s own roles."""
    for arn in (
        resource.get_part("policyArn"),
        *resource.list_items("managedPolicyArns"),
        *resource.list_items("policyArns"),
    ):
        needs_approval = resource.is_eco2 or is_named(str(arn.value), BROAD_POLICIES)
        if arn.value is not None and needs_approval and not is_named(str(arn.value), policies):
            yield arn.make_violation("", "an approved policy")


@rule(
    "aws:*",
    remedy="Add it to the resource's tags, or change the setting tags in policies/<stack>.json",
    is_convention=True,
    tags=Setting({"part-of": "eco2", "managed-by": "pulumi"}, "required tags"),
    untaggable=Setting(UNTAGGABLE, "kinds that AWS cannot tag"),
)
def require_tags(resource: Resource, tags: dict[str, str], untaggable: list[str]) -> Violations:
    """Every AWS resource has tags that name its project and Pulumi."""
    if resource.kind in untaggable:
        return
    specifications = resource.list_items("tagSpecifications") if resource.kind == TEMPLATE else []
    for tagged in (resource, *specifications):
        for key, wanted in tags.items():
            if (found := as_mapping(tagged.get("tags")).get(key)) != wanted:
                yield tagged.make_violation(f"tags.{key}", wanted, found)
    kinds = [specification.get("resourceType") for specification in specifications]
    if resource.kind == TEMPLATE and (missing := sorted(TAGGED_BY_TEMPLATE - set(kinds))):
        yield resource.make_violation("tagSpecifications", f"also of {', '.join(missing)}", kinds)


@rule(
    *PRIVATE,
    PUBLIC_REPOSITORY,
    _AURORA_INSTANCE,
    "aws:s3:*",
    remedy="Set associate_public_ip_address or publicly_accessible to False, or use a private repository or ACL",
)
def forbid_public_access(resource: Resource) -> Violations:
    """No node, database, bucket or registry can be reached from the internet."""
    for violation in resource.must_have(PRIVATE.get(resource.kind, {})):
        # Only Eco²'s own resources must be explicit about it.
        if resource.is_eco2 or violation.found:
            yield violation
    if resource.kind == PUBLIC_REPOSITORY:
        # Everybody may pull from such a repository, whatever its policy says.
        yield resource.make_violation("repositoryName", f"a repository of {REPOSITORY}", "open to everybody")
    yield from _find_public_data(resource)


def _find_public_data(resource: Resource) -> Violations:
    if resource.kind == _AURORA_INSTANCE:
        yield from resource.must_be("publiclyAccessible", False, None)
    if resource.get("acl") in _PUBLIC_ACLS:
        yield resource.make_violation("acl", "private")
    grantees = [grant.get_part("grantee") for grant in resource.list_items("accessControlPolicy.grants")]
    for grantee in (*grantees, *resource.list_items("grants")):
        if str(grantee.get("uri")).endswith(("/AllUsers", "/AuthenticatedUsers")):
            yield grantee.make_violation("uri", "a specific account")


@rule(remedy="Declare a BucketPublicAccessBlock and a BucketPolicy with its Pulumi name", is_convention=True)
def require_private_backups(stack: Stack) -> Violations:
    """The bucket that the stack creates for backups blocks public access, and accepts only TLS connections."""
    for bucket in stack.resources_of_kind(BUCKET):
        if bucket.get("bucketPrefix") != "eco2-backups-":
            continue
        # A preview does not know the bucket's name, so its parts are found by the name that they have in Pulumi.
        blocks, policies = (
            [resource for resource in stack.resources_of_kind(kind) if resource.name == bucket.name]
            for kind in (ACCESS_BLOCK, BUCKET_POLICY)
        )
        for block in blocks:
            yield from block.must_have(dict.fromkeys(BLOCKS, (True,)))
        if not blocks:
            yield bucket.make_violation("bucketPrefix", "a bucket with a public access block", "one without")
        if not any(map(_denies_plain_http, policies)):
            yield bucket.make_violation(
                "bucketPrefix", "a bucket whose policy denies requests without TLS", "one without"
            )


def _denies_plain_http(policy: Resource) -> bool:
    """A policy that is not known yet may do so."""
    return policy.get("policy") is UNKNOWN or any(
        statement.get("effect") == "Deny" and statement.get("condition") == {"Bool": {"aws:SecureTransport": "false"}}
        for statement in list_iam_statements(policy)
    )


@rule(
    *SECURITY_GROUPS,
    "aws:ec2:SecurityGroupRule",
    "aws:vpc:SecurityGroupIngressRule",
    remedy="Allow a private range or a security group, or add it to the setting exempt in policies/<stack>.json",
)
def forbid_open_ingress(resource: Resource) -> Violations:
    """No security group allows ingress from the internet."""
    for cidr in _list_ingress_ranges(resource):
        if cidr.value is not None and not is_private(cidr.value):
            yield cidr.make_violation("", "private addresses, or a security group")


def _list_ingress_ranges(resource: Resource) -> Iterator[Part]:
    """Yields the address ranges that may connect."""
    yield from (resource.get_part("cidrIpv4"), resource.get_part("cidrIpv6"))
    own = [resource] if resource.get("type") == "ingress" else []
    for entry in (*own, *resource.list_items("ingress")):
        yield from (*entry.list_items("cidrBlocks"), *entry.list_items("ipv6CidrBlocks"))


def is_private(cidr: Any) -> bool:
    """Returns whether the range lies entirely within a private network. A malformed range does not."""
    try:
        network = ip_network(str(cidr))
    except ValueError:
        return False
    return any(network.version == private.version and network.subnet_of(private) for private in PRIVATE_NETWORKS)  # type: ignore[arg-type]


def data_node_groups(stack: Stack, domain: str) -> list[Resource]:
    """Returns Eco²'s node groups with the brokers' label or taint. If none has either, returns all of them."""
    groups = [group for group in stack.resources_of_kind(NODES) if domain and group.is_eco2]
    return [group for group in groups if group.get("labels.domain") == domain or has_taint(group, domain)] or groups


def has_taint(group: Resource, domain: str) -> bool:
    wanted = {"key": "domain", "value": domain, "effect": "NO_SCHEDULE"}
    return any(wanted.items() <= as_mapping(taint).items() for taint in as_sequence(group.get("taints")))


@rule(
    remedy="Make eco2:rabbitmqNodeDomain equal to the setting domain in policies/<stack>.json",
    is_convention=True,
    domain=DOMAIN,
)
def require_tainted_nodes(stack: Stack, domain: str) -> Violations:
    """The brokers' nodes have a label by which brokers find them, and a taint that keeps other pods away."""
    for group in data_node_groups(stack, domain):
        yield from group.must_be("labels.domain", domain)
        if not has_taint(group, domain):
            yield group.make_violation("taints", f"one of domain={domain}:NO_SCHEDULE")


@rule(
    remedy="Set eco2:awsSubnetIds to a subnet in each zone",
    is_convention=True,
    domain=DOMAIN,
    zones=Setting(3, "the minimum number of zones; with two, one zone would hold the majority"),
)
def spread_data_nodes(stack: Stack, domain: str, zones: int) -> Violations:
    """The brokers' node group spans several zones, and has a node for each broker.

    The program gets one subnet per zone, so the number of subnets is the number of zones.
    """
    brokers = [cluster.get("spec.replicas", 1) for cluster in stack.resources_of_kind(CLUSTER)]
    for group in data_node_groups(stack, domain):
        subnets = set(as_sequence(group.get("subnetIds")))
        if len(subnets) < zones:
            yield group.make_violation("subnetIds", f"{zones} or more, one in each zone")
        minimum = max([len(subnets), *(number for number in brokers if isinstance(number, int))])
        size = group.get("scalingConfig.minSize")
        if not isinstance(size, int) or size < minimum:
            wanted = f"{minimum} or more: one in each zone, and one for each broker"
            yield group.make_violation("scalingConfig.minSize", wanted)


@rule(REPOSITORY, remedy="Set the repository's image_tag_mutability")
def require_immutable_tags(repository: Resource) -> Violations:
    """Image tags in ECR are immutable."""
    return repository.must_be("imageTagMutability", "IMMUTABLE")


@rule(REPOSITORY, remedy="Set the repository's image_scanning_configuration")
def require_image_scans(repository: Resource) -> Violations:
    """ECR scans every pushed image for known vulnerabilities."""
    return repository.must_be("imageScanningConfiguration.scanOnPush", True)
