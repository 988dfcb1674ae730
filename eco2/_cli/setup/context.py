"""Ties a stack to the kube context of its cluster, so that kubectl's current context no longer matters."""

from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._cli.setup.plan import SetupPlan
from eco2._engine.kubectl import ClusterClient

_KEY = "kubernetes:context"
_SUBJECT = "context"
_COMMON_NAMES = ("default", "kubernetes-admin@kubernetes", "kubernetes-admin@cluster.local", "microk8s")
"""k3s and RKE2, kubeadm, Kubespray and MicroK8s give the context of every cluster the same name."""


def plan_context(plan: SetupPlan, cluster: ClusterClient) -> list[Finding]:
    """Plans the setting, unless the stack already selects its cluster. Returns the problems."""
    stack = plan.stack
    selects_cluster = stack.has_setting("kubernetes:kubeconfig") or stack.has_setting("kubernetes:cluster")
    if selects_cluster or stack.is_chosen(_KEY) or stack.has_setting(_KEY):
        return []
    if cluster.is_in_cluster or (stack.state.objects and not stack.clusters.uses_default_provider):
        return []
    context = stack.clusters.find_default_context() if stack.state.objects else cluster.get_context_name()
    if not context:
        text = "Setup cannot verify which context has the stack's objects, so it does not tie the stack to one."
        return [warning_finding(_SUBJECT, text, {_KEY: "NAME"})]
    reason = "Pulumi's default Kubernetes provider and the eco2 commands use this context, whichever is current."
    plan.apply_fix(warning_finding(_SUBJECT, reason, {_KEY: context}))
    if context not in _COMMON_NAMES:
        return []
    text = (
        f"Other clusters also name their context {context}. With the kubeconfig of one of them, `pulumi destroy` would "
        "delete objects there. Give this context a unique name."
    )
    return [failed_finding(_SUBJECT, text, command=f"kubectl config rename-context {context} NAME")]
