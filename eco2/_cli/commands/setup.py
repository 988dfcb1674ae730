"""Prepare a stack's settings and images for `pulumi up`.

Setup inspects the cluster of the current kube context, and ties the stack to it. It asks for what it cannot detect, and
shows its plan before it writes. It generates passwords, builds and pins images, and updates `policies/<stack>.json`. It
creates no Kubernetes objects.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_name
from eco2._cli.setup.options import (
    ALERT_URL_VARIABLE,
    ALERTS,
    ARCHITECTURES,
    BACKUP_VARIABLES,
    MODEL_KEY_VARIABLE,
    MODELS,
    NONE,
    YES_OR_NO,
    SetupOptions,
)

EXAMPLE = "--stack dev --model builtin --registry ghcr.io/NAME"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_name(parser, "the stack to prepare, which is created if missing")
    add = parser.add_argument
    add("--yes", "-y", action="store_true", help="do not ask before building, pushing and writing")
    add("--dry-run", action="store_true", help="only show what would be done")
    add("--force", action="store_true", help="write the settings even if a check fails")
    add("--secrets-provider", metavar="PROVIDER", help="a new stack's secrets provider, as in `pulumi stack init`")
    add("--storage-class", metavar="NAME", help="the volumes' StorageClass (default: gp3, else the cluster's default)")
    help_text = (
        "whether the StorageClass encrypts its volumes; a new production stack needs this answer if setup cannot tell. "
        "With no, the policy require-encrypted-volumes only warns"
    )
    add("--encrypted-storage", choices=YES_OR_NO, help=help_text)
    help_text = (
        "set any other setting that is not a secret, such as kubernetes:context; can be repeated. Setup never replaces "
        "a value that you chose, except for the stack's own images, and CPU and memory sizes"
    )
    add("--set", action="append", metavar="KEY=VALUE", help=help_text)

    help_text = (
        "On kind, k3d, minikube and Docker Desktop, setup loads the images into the nodes. A stack that requires "
        "digests, such as prod, always needs a registry."
    )
    add = parser.add_argument_group("images", help_text).add_argument
    help_text = (
        "push the images that setup builds here, with the login of Docker or Podman. Only localhost, NAME.localhost "
        "and loopback addresses may use plain HTTP"
    )
    add("--registry", metavar="HOST/PATH", help=help_text)
    add("--rebuild", action="store_true", help="rebuild the stack's own images if their files have changed")
    help_text = "the architecture of nodes that do not exist yet: amd64, arm64 or amd64,arm64"
    add("--architecture", choices=ARCHITECTURES, metavar="NAMES", help=help_text)
    add("--app-image", metavar="IMAGE", help="use this image of the application instead of building one")
    add("--model-image", metavar="IMAGE", help="use this image of the built-in model instead of building one")
    add(
        "--image",
        action="append",
        metavar="SETTING=IMAGE",
        help="override an image, as in redisImage=mirror.example/redis:8",
    )

    add = parser.add_argument_group("model").add_argument
    help_text = (
        "builtin runs in the cluster, and is the default on a local one; external is an OpenAI-compatible endpoint"
    )
    add("--model", choices=MODELS, help=help_text)
    add("--model-url", metavar="URL", help="the endpoint's address (default: OpenAI's)")
    add(
        "--model-key-file",
        metavar="FILE",
        help=f"a file that contains the API key, or - for stdin (default: ${MODEL_KEY_VARIABLE})",
    )

    help_text = (
        f"Setup asks for these if the stack sets eco2:production, as prod does. Pass `{NONE}` to go without one."
    )
    add = parser.add_argument_group("production", help_text).add_argument
    help_text = "your identity provider's issuer URL (the tokens' `iss` claim); without one, the API stays private"
    add("--issuer", metavar=f"URL|{NONE}", help=help_text)
    add("--audience", metavar="NAME", help="the tokens' audience (`aud` claim)")
    add("--jwks-uri", metavar="URL", help="the URL of the issuer's public keys (default: discovered from the issuer)")
    add("--jwks-file", metavar="FILE", help="a file with the issuer's keys, if the gateway cannot reach the issuer")
    help_text = (
        "the API's TLS certificate: a Secret in the namespace scan, or an ARN in AWS Certificate Manager, which also "
        "adds a load balancer"
    )
    add("--certificate", metavar=f"ARN|SECRET|{NONE}", help=help_text)
    add("--api-url", metavar=f"URL|{NONE}", help="the API's public address, with the certificate's hostname")
    keys = " and ".join(BACKUP_VARIABLES)
    help_text = (
        f"the destination of PostgreSQL's backups; set the access keys in {keys}. A new stack on EKS creates its own "
        "bucket and needs no keys"
    )
    add("--backup-url", metavar=f"s3://BUCKET/PATH|{NONE}", help=help_text)
    add("--backup-endpoint", metavar="URL", help="the endpoint of an S3-compatible service outside AWS")
    add("--backup-role", metavar="ARN", help="your own IAM role for backups on EKS; needs the cluster's OIDC provider")
    add("--alerts", choices=ALERTS, help=f"where alerts are sent; set the receiver's URL in {ALERT_URL_VARIABLE}")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.selection import choose_stack, choose_stack_to_change
    from eco2._cli.setup.command import set_up_stack
    from eco2._project.requirements import install_requirements

    if arguments.dry_run:
        arguments.stack = choose_stack(checkout.folder, arguments.stack)
    else:
        arguments.stack = choose_stack_to_change(checkout.folder, arguments.stack, yes=arguments.yes)
        install_requirements(checkout.folder)
    return set_up_stack(checkout.folder, SetupOptions.from_arguments(arguments))
