"""Decides whether the stack's policy file trusts its StorageClass as encrypted."""

from eco2._cli.asking import Prompter
from eco2._cli.preflight.encryption import is_known_to_encrypt
from eco2._cli.preflight.nodes import creates_storage_class, find_storage_class
from eco2._cli.setup.options import YES, YES_OR_NO
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.setup.policy_file import PolicyFile
from eco2._engine.kubectl import ClusterClient, ClusterError, name_of

_STORAGE_KEYS = {"eco2:storageClass", "eco2:awsClusterName", "eco2:awsEbsCsi"}


def plan_encryption(
    plan: SetupPlan, policies: PolicyFile, cluster: ClusterClient, answer: str, prompter: Prompter
) -> None:
    """Trusts a class only on evidence or on the user's answer. Only a new production stack is asked."""
    stack = plan.stack
    if creates_storage_class(stack):
        return
    name = stack.get("storageClass")
    is_production = stack.is_on("production")
    is_new_production = is_production and not stack.is_deployed
    if is_new_production or (is_production and answer):
        policies.remove_template_trust()
    if answer:
        policies.record_encryption(name, is_encrypted=answer == YES)
        return
    has_other_class = "eco2:storageClass" in plan.asked_for or _STORAGE_KEYS & plan.values.keys()
    if not (is_new_production or has_other_class) or policies.accepts_storage_class(name):
        return
    try:
        storage_class = find_storage_class(stack, cluster)
    except ClusterError:
        storage_class = None
    if storage_class is None:
        return  # The check of the storage reports why.
    if is_known_to_encrypt(storage_class):
        policies.record_encryption(name, is_encrypted=True)
    elif not is_production:
        policies.record_encryption(name, is_encrypted=False)
    elif is_new_production:
        question = (
            f"Does the StorageClass {name_of(storage_class)} encrypt its volumes? Setup cannot tell. With `no`, the "
            "policy require-encrypted-volumes only warns."
        )
        if answer := prompter.ask_text(question, f"--encrypted-storage {'|'.join(YES_OR_NO)}", choices=YES_OR_NO):
            policies.record_encryption(name, is_encrypted=answer == YES)
