"""The Pulumi names and options of a component's children.

Some names contain a namespace. That fails if the namespace is an Output, or exists on two clusters. Such a child then
gets a second name, and each name is an alias of the other, so that switching between them replaces nothing.
"""

import pulumi
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.program import current_program
from ..engine.resource_types import CONFIG_MAP, SECRET
from .live_checks import is_labelled
from .providers import provider_of

Named = tuple[str, pulumi.ResourceOptions]

_MUTABLE_SETTINGS = {
    SECRET: "kubernetes:enableSecretMutable",
    CONFIG_MAP: "kubernetes:enableConfigMapMutable",
}


def name_child(
    usual: pulumi.Input[str], fallback: str, opts: pulumi.ResourceOptions, *, is_unique: bool = True
) -> Named:
    """Returns a child's name and options. ``is_unique=False`` means that another cluster can have the usual name.

    The choice never depends on other components, so adding or removing one renames nothing.
    """
    name = fallback
    other = usual
    if isinstance(usual, str) and (is_unique or not provider_of(opts)):
        name = usual
        other = fallback
    program = current_program()
    path = program.type_paths.get(opts.parent, "")
    program.names.add((path, name))
    if other == name:
        return name, opts

    def claim_alias(alias: str) -> pulumi.Alias:
        is_taken = (path, alias) in program.names
        program.names.add((path, alias))
        return pulumi.Alias(name=name if is_taken else alias)

    # This runs after the program has declared its components, one of which may have that name.
    aliases = [pulumi.Output.from_input(other).apply(claim_alias)]
    return name, pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(aliases=aliases))


def name_shared(usual: str, opts: pulumi.ResourceOptions, suffix: str = "") -> Named:
    """Names a part of a cluster's operators after the provider, whichever component declares it."""
    provider = provider_of(opts)
    fallback = f"{provider.pulumi_resource_name}/{suffix or usual}" if provider else usual
    return name_child(usual, fallback, opts, is_unique=False)


def adapt_child(child: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
    """Records a component's type path, and lets the provider replace a Secret or ConfigMap that it cannot update."""
    if isinstance(child.resource, pulumi.ComponentResource):
        paths = current_program().type_paths
        parent = child.opts.parent
        paths[child.resource] = f"{paths.get(parent, parent.pulumi_resource_type) if parent else ''}${child.type_}"
    if not _may_be_replaced_on_change(child):
        return None
    replaceable = pulumi.ResourceOptions(protect=False, retain_on_delete=False)
    return pulumi.ResourceTransformationResult(child.props, pulumi.ResourceOptions.merge(replaceable, child.opts))


def _may_be_replaced_on_change(child: pulumi.ResourceTransformationArgs) -> bool:
    """Generated passwords ignore changes, so they stay protected. The program can restore all other contents."""
    setting = _MUTABLE_SETTINGS.get(child.type_)
    metadata = child.props.get("metadata")
    if not setting or not isinstance(metadata, ObjectMetaArgs) or not is_labelled(metadata):
        return False
    is_mutable = not provider_of(child.opts) and pulumi.runtime.get_config(setting) == "true"
    return not is_mutable and "data" not in (child.opts.ignore_changes or ())


def when_ready(resource: pulumi.Resource, value: pulumi.Input[str]) -> pulumi.Output[str]:
    """Returns the value as an Output that makes its consumers wait for the resource."""
    return resource.urn.apply(lambda _: value)
