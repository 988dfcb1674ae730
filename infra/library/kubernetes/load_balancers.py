"""The annotations that request an internal load balancer. Each cloud ignores those of the others."""

AWS_ANNOTATION = "service.beta.kubernetes.io/aws-load-balancer-"
AWS_INTERNAL = {"scheme": "internal", "internal": "true"}
"""The AWS Load Balancer Controller reads the first, and the cloud provider's own controller the second."""
INTERNAL_ANNOTATIONS = {
    "networking.gke.io/load-balancer-type": "Internal",
    "cloud.google.com/load-balancer-type": "Internal",
    "service.beta.kubernetes.io/azure-load-balancer-internal": "true",
}
"""The annotations of Google Cloud and Azure."""


def prefix_for_aws(annotations: dict[str, str]) -> dict[str, str]:
    return {f"{AWS_ANNOTATION}{name}": value for name, value in annotations.items()}
