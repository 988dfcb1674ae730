"""The security contexts and namespace labels for Pod Security ``restricted``."""

import pulumi
from pulumi_kubernetes.core import v1 as core

APP_UID = 10001
"""The app image's UID. A value above 10,000 avoids collisions with users on the node."""

NAMESPACE_LABELS = {
    "pod-security.kubernetes.io/enforce": "restricted",
    # A pinned version keeps a cluster upgrade from changing which pods are admitted.
    "pod-security.kubernetes.io/enforce-version": "v1.30",
}

_ONLY_NEW_VOLUMES = "OnRootMismatch"
"""By default, kubelet makes every file of a volume group-writable at every mount. That is slow on a large volume."""


def pod_context(
    uid: pulumi.Input[int] | None = None, fs_group: pulumi.Input[int] | None = None
) -> core.PodSecurityContextArgs:
    """Returns a pod's security context. Without ``uid``, the image or the operator chooses a non-root user."""
    return core.PodSecurityContextArgs(
        run_as_non_root=True,
        run_as_user=uid,
        run_as_group=uid,
        fs_group=fs_group,
        fs_group_change_policy=None if fs_group is None else _ONLY_NEW_VOLUMES,
        seccomp_profile=core.SeccompProfileArgs(type="RuntimeDefault"),
    )


def container_context(*, read_only_root: bool | None = True) -> core.SecurityContextArgs:
    """Returns a container's security context. If ``read_only_root`` is None, that field is omitted."""
    return core.SecurityContextArgs(
        allow_privilege_escalation=False,
        capabilities=core.CapabilitiesArgs(drop=["ALL"]),
        read_only_root_filesystem=read_only_root,
    )
