"""Looks for evidence that a StorageClass encrypts its volumes."""

from collections.abc import Iterator

from eco2._cli.findings import Finding, ok_finding, warning_finding
from eco2._cli.preflight.nodes import EBS_PROVISIONERS, creates_storage_class, find_storage_class
from eco2._cli.preflight.platforms import AUTO_MODE_DRIVER
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, Object, name_of

_SUBJECT = "encryption"
_ALWAYS_ENCRYPT = ("pd.csi.storage.gke.io", "kubernetes.io/gce-pd", "disk.csi.azure.com")
"""The provisioners of Google's persistent disks and Azure's managed disks."""
_ENCRYPT_ON_REQUEST = (*EBS_PROVISIONERS, AUTO_MODE_DRIVER, "driver.longhorn.io")
"""These provisioners read the parameter ``encrypted``. Others may ignore it."""


def is_known_to_encrypt(storage_class: Object) -> bool:
    provisioner = storage_class["provisioner"]
    is_requested = (storage_class.get("parameters") or {}).get("encrypted") == "true"
    return provisioner in _ALWAYS_ENCRYPT or (provisioner in _ENCRYPT_ON_REQUEST and is_requested)


def check_encryption(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Ignores the policy file, because a class that it trusts may never have been verified."""
    if not stack.is_on("production") or creates_storage_class(stack):
        return
    if (storage_class := find_storage_class(stack, cluster)) is None:
        return  # check_storage reports this.
    title = f"StorageClass {name_of(storage_class)} ({storage_class['provisioner']})"
    if is_known_to_encrypt(storage_class):
        yield ok_finding(_SUBJECT, f"The {title} encrypts its volumes.")
    else:
        text = (
            f"Eco² cannot tell whether the {title} encrypts its volumes. The policy require-encrypted-volumes relies "
            "on your answer to `eco2 setup --encrypted-storage yes|no`."
        )
        yield warning_finding(_SUBJECT, text)
