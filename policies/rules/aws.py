"""What the stack asks of AWS: encrypted, for nobody but the cluster, and with no more rights than needed."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_network
from typing import Any

from ..iam import statements, wildcards
from ..resources import UNKNOWN, Part, Resource, Stack, mapping, sequence
from ..rule import Setting, Violations, is_named, rule
from ..workloads import CLUSTER

TEMPLATE = "aws:ec2:LaunchTemplate"
NODES = "aws:eks:NodeGroup"
REPOSITORY = "aws:ecr:Repository"
PUBLIC_REPOSITORY = "aws:ecrpublic:Repository"
CACHE = "aws:elasticache:ReplicationGroup"
DATABASE = "aws:rds:Instance"
DATABASE_PARAMETERS = "aws:rds:ParameterGroup"
BUCKET = "aws:s3:Bucket"
BUCKET_POLICY = "aws:s3:BucketPolicy"
ACCESS_BLOCK = "aws:s3:BucketPublicAccessBlock"
SECURITY_GROUPS = ("aws:ec2:SecurityGroup", "aws:ec2:DefaultSecurityGroup")

Fields = Mapping[str, Mapping[str, tuple[Any, ...]]]
"""By kind: what each property must be. The first value is the one that a message asks for; None: it may be missing."""

ENCRYPTED: Fields = {
    TEMPLATE: {"blockDeviceMappings[].ebs.encrypted": (True,), "blockDeviceMappings[].ebs.volumeType": ("gp3",)},
    "aws:ebs:Volume": {"encrypted": (True,), "type": ("gp3",)},
    CACHE: {"atRestEncryptionEnabled": (True,)},
    DATABASE: {"storageEncrypted": (True,)},
    # ECR also encrypts without a key of KMS, but then nobody can see who used the key, or withdraw it.
    REPOSITORY: {"encryptionConfigurations[].encryptionType": ("KMS", "KMS_DSSE")},
}
PRIVATE: Fields = {
    TEMPLATE: {"networkInterfaces[].associatePublicIpAddress": (False,)},
    DATABASE: {"publiclyAccessible": (False,)},
}

FORCE_TLS = "rds.force_ssl"
TAGGED_BY_TEMPLATE = {"instance", "volume"}
"""What a launch template makes, and what does not take over the tags of the template itself."""
PRIVATE_NETWORKS = tuple(
    map(ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7", "fe80::/10"))
)
"""RFC 1918, 6598, 4193 and 4291: what no address of the internet is in."""
MANAGED = "arn:aws:iam::aws:policy"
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
DOMAIN = Setting("data", "label and taint of the brokers' nodes, empty where they have none of their own")


@rule(*ENCRYPTED, remedy="Keep the encryption in infra/services/aws/nodes.py, elasticache.py, rds.py and registry.py")
def require_encrypted_storage(resource: Resource) -> Violations:
    """AWS encrypts every disk, store and image, and disks are of the type gp3."""
    return resource.must_have(ENCRYPTED[resource.kind])


@rule(
    CACHE,
    DATABASE_PARAMETERS,
    remedy="Keep transit_encryption_enabled and rds.force_ssl in infra/services/aws",
)
def require_encrypted_connections(resource: Resource) -> Violations:
    """Stores on AWS accept only TLS connections."""
    if resource.kind == CACHE:
        yield from resource.must_have(
            {"transitEncryptionEnabled": (True,), "transitEncryptionMode": ("required", None)}
        )
    elif str(resource.get("family")).startswith("postgres"):
        # Newer versions of PostgreSQL have it as their default, but a group may be for an older one.
        found = [one for one in resource.each("parameters") if one.get("name") == FORCE_TLS]
        for parameter in found:
            yield from parameter.must_be("value", "1", 1, wanted=f"1, for {FORCE_TLS}")
        if not found:
            yield resource.violation("parameters", f"{FORCE_TLS} = 1 among them")


@rule(
    TEMPLATE,
    remedy="Keep metadata_options in infra/services/aws/nodes.py",
    hops=Setting(1, "the most hops of an answer: with one it ends at the node"),
)
def require_instance_tokens(template: Resource, hops: int) -> Violations:
    """Only the node itself gets the rights of its role: IMDSv2 refuses pods, and programs made to fetch any URL."""
    options = template.part("metadataOptions")
    if options.get("httpEndpoint") != "disabled":
        yield from options.must_be("httpTokens", "required")
        found = options.get("httpPutResponseHopLimit")
        if not isinstance(found, int) or found > hops:
            yield options.violation("httpPutResponseHopLimit", f"at most {hops}")


@rule("aws:*", remedy="Name each action, ARN and principal")
def forbid_wildcard_rights(resource: Resource) -> Violations:
    """An IAM policy names the actions, resources and principals that it allows. A path in a bucket is a name."""
    for statement in statements(resource):
        if statement.get("effect") != "Allow":
            continue
        for element in ("Action", "Resource", "Principal"):
            if found := [one for one in wildcards(statement.get(element.lower())) if not OBJECTS.fullmatch(one)]:
                yield statement.violation(element, "full names, without * and ?", ", ".join(found))
            if (rest := statement.get(f"not{element.lower()}")) is not None:
                yield statement.violation(f"Not{element}", f"{element}, which names what is allowed", rest)


@rule(
    "aws:iam:*",
    remedy="Attach a smaller policy, or name this one in policies/<stack>.json",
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
    """Roles have only managed policies that somebody has checked: no smaller one would do."""
    for arn in (resource.part("policyArn"), *resource.each("managedPolicyArns"), *resource.each("policyArns")):
        if arn.value is not None and not is_named(str(arn.value), policies):
            yield arn.violation("", "one that somebody has chosen")


@rule(
    "aws:*",
    remedy="Give it TAGS of infra/services/aws/iam.py",
    tags=Setting({"part-of": "eco2", "managed-by": "pulumi"}, "tags"),
    untaggable=Setting(UNTAGGABLE, "kinds to which AWS gives no tags"),
)
def require_tags(resource: Resource, tags: dict[str, str], untaggable: list[str]) -> Violations:
    """Everything in the account says which project it belongs to, and that Pulumi made it."""
    if resource.kind in untaggable:
        return
    specifications = resource.each("tagSpecifications") if resource.kind == TEMPLATE else []
    for tagged in (resource, *specifications):
        for key, wanted in tags.items():
            if (found := mapping(tagged.get("tags")).get(key)) != wanted:
                yield tagged.violation(f"tags.{key}", wanted, found)
    kinds = [one.get("resourceType") for one in specifications]
    if resource.kind == TEMPLATE and (missing := sorted(TAGGED_BY_TEMPLATE - set(kinds))):
        yield resource.violation("tagSpecifications", f"also of {', '.join(missing)}", kinds)


@rule(
    *PRIVATE,
    PUBLIC_REPOSITORY,
    remedy="Keep associate_public_ip_address and publicly_accessible false in infra/services/aws/nodes.py and rds.py",
)
def forbid_public_access(resource: Resource) -> Violations:
    """No node, database or registry can be reached from the internet."""
    yield from resource.must_have(PRIVATE.get(resource.kind, {}))
    if resource.kind == PUBLIC_REPOSITORY:
        # Everybody may pull from such a repository, whatever its policy says.
        yield resource.violation("repositoryName", f"a repository of {REPOSITORY}", "open to everybody")


@rule(remedy="Keep the public access block and the bucket policy in infra/services/aws/_backups.py")
def require_private_backups(stack: Stack) -> Violations:
    """The bucket that the stack creates for backups blocks public access, and accepts only TLS connections."""
    for bucket in stack.of(BUCKET):
        if bucket.get("bucketPrefix") != "eco2-backups-":
            continue
        # A preview does not know the bucket's name, so its parts are found by the name that they have in Pulumi.
        blocks, policies = (
            [one for one in stack.of(kind) if one.name == bucket.name] for kind in (ACCESS_BLOCK, BUCKET_POLICY)
        )
        for block in blocks:
            yield from block.must_have(dict.fromkeys(BLOCKS, (True,)))
        if not blocks:
            yield bucket.violation("bucketPrefix", "a bucket with a public access block", "one without")
        if not any(map(_denies_plain_http, policies)):
            yield bucket.violation("bucketPrefix", "a bucket whose policy denies requests without TLS", "one without")


def _denies_plain_http(policy: Resource) -> bool:
    """A policy that is not known yet may do so."""
    return policy.get("policy") is UNKNOWN or any(
        one.get("effect") == "Deny" and one.get("condition") == {"Bool": {"aws:SecureTransport": "false"}}
        for one in statements(policy)
    )


@rule(
    *SECURITY_GROUPS,
    "aws:ec2:SecurityGroupRule",
    "aws:vpc:SecurityGroupIngressRule",
    remedy="Use private_access of infra/services/aws/private_access.py",
)
def forbid_open_ingress(resource: Resource) -> Violations:
    """No security group lets anybody in from the internet."""
    for cidr in _ingress(resource):
        if cidr.value is not None and not is_private(cidr.value):
            yield cidr.violation("", "private addresses, or a security group")


def _ingress(resource: Resource) -> Iterator[Part]:
    """The ranges of addresses that may connect."""
    yield from (resource.part("cidrIpv4"), resource.part("cidrIpv6"))
    own = [resource] if resource.get("type") == "ingress" else []
    for entry in (*own, *resource.each("ingress")):
        yield from (*entry.each("cidrBlocks"), *entry.each("ipv6CidrBlocks"))


def is_private(cidr: Any) -> bool:
    """False for what is no range at all. Halves of the internet are as open as the whole."""
    try:
        network = ip_network(str(cidr))
    except ValueError:
        return False
    return any(network.version == one.version and network.subnet_of(one) for one in PRIVATE_NETWORKS)  # type: ignore[arg-type]


def data_groups(stack: Stack, domain: str) -> list[Resource]:
    """Node groups that are for the brokers by label or taint. If none is, all should be: one has lost both."""
    groups = stack.of(NODES) if domain else []
    return [one for one in groups if one.get("labels.domain") == domain or has_taint(one, domain)] or groups


def has_taint(group: Resource, domain: str) -> bool:
    wanted = {"key": "domain", "value": domain, "effect": "NO_SCHEDULE"}
    return any(wanted.items() <= mapping(taint).items() for taint in sequence(group.get("taints")))


@rule(remedy="Keep labels and taints in infra/services/aws/nodes.py", domain=DOMAIN)
def require_tainted_nodes(stack: Stack, domain: str) -> Violations:
    """The brokers' nodes have a label by which brokers find them, and a taint that keeps other pods away."""
    for group in data_groups(stack, domain):
        yield from group.must_be("labels.domain", domain)
        if not has_taint(group, domain):
            yield group.violation("taints", f"one of domain={domain}:NO_SCHEDULE")


@rule(
    remedy="Set eco2:awsSubnetIds to a subnet in each zone, and keep size in infra/services/aws/nodes.py",
    domain=DOMAIN,
    zones=Setting(3, "the smallest number of zones: of two, one has the majority of the brokers"),
)
def spread_data_nodes(stack: Stack, domain: str, zones: int) -> Violations:
    """The brokers have a node in each of several zones, and one node for each broker.

    The program is given one subnet in each zone, so that subnets tell how many zones there are.
    """
    brokers = [one.get("spec.replicas", 1) for one in stack.of(CLUSTER)]
    for group in data_groups(stack, domain):
        subnets = set(sequence(group.get("subnetIds")))
        if len(subnets) < zones:
            yield group.violation("subnetIds", f"{zones} or more, one in each zone")
        least = max([len(subnets), *(number for number in brokers if isinstance(number, int))])
        size = group.get("scalingConfig.minSize")
        if not isinstance(size, int) or size < least:
            wanted = f"{least} or more: one in each zone, and one for each broker"
            yield group.violation("scalingConfig.minSize", wanted)


@rule(REPOSITORY, remedy="Keep image_tag_mutability in infra/services/aws/registry.py")
def require_immutable_tags(repository: Resource) -> Violations:
    """A tag always means the same image."""
    return repository.must_be("imageTagMutability", "IMMUTABLE")


@rule(REPOSITORY, remedy="Keep image_scanning_configuration in infra/services/aws/registry.py")
def require_image_scans(repository: Resource) -> Violations:
    """Every image is searched for known vulnerabilities when it is pushed."""
    return repository.must_be("imageScanningConfiguration.scanOnPush", True)
