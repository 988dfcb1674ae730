"""Namespaces that enforce Pod Security ``restricted``."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import pulumi
from pulumi_kubernetes.core.v1 import Namespace
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.errors import SettingsError, log_refusal
from ..engine.inputs import derive
from ..protection.lifting import allow_unprotecting
from . import priority, shared
from .changes import get_value_at_path
from .children import name_child, name_shared
from .labels import input_labels
from .live_checks import with_live_checks
from .providers import provider_of
from .security import NAMESPACE_LABELS


@dataclass(frozen=True, kw_only=True)
class NamespacesArgs:
    names: Sequence[pulumi.Input[str]]
    protect: bool = True
    """Makes Pulumi refuse to delete the namespaces. Deleting a namespace deletes its volumes."""
    in_mesh: bool = False
    """Enables Istio's sidecar injection."""
    priority_class: pulumi.Input[str] = ""
    """Name of a PriorityClass to create for the stores in these namespaces. Empty: none."""
    home: pulumi.Input[str] = ""
    """The namespace of the parent component, if it has one. Only this namespace can be an Output."""
    labels: Mapping[str, pulumi.Input[str]] = field(default_factory=dict, hash=False)
    """Additional labels for each namespace."""

    def has_sidecars(self, namespace: pulumi.Input[str]) -> bool:
        return self.in_mesh

    def extra_labels(self, namespace: pulumi.Input[str]) -> dict[str, str]:
        return {}

    def extra_options(self, namespace: pulumi.Input[str]) -> pulumi.ResourceOptions | None:
        return None

    def name_for_new_namespace(self, namespace: pulumi.Input[str]) -> str | None:
        """Returns an alternative name to use when the namespace is first created. An existing one keeps its name."""
        return None


class Namespaces(pulumi.ComponentResource):
    """Namespaces that enforce Pod Security ``restricted``.

    Everything in a namespace should depend on this component, so that the namespace is created first and deleted last.
    """

    def __init__(self, name: str, args: NamespacesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:namespaces:Namespaces", name, None, with_live_checks(opts).merge(allow_unprotecting()))
        self.by_name = {namespace: self._declare_namespace(name, namespace, args) for namespace in args.names}
        if args.priority_class:
            usual = args.priority_class
            fallback = usual if isinstance(usual, str) and not args.home else f"{priority.ECO2}-{name}"
            named = name_child(usual, fallback, pulumi.ResourceOptions(parent=self), is_unique=False)
            priority.declare_priority_class(args.priority_class, *named)
        self.register_outputs({"names": list(args.names)})

    def _declare_namespace(self, name: str, namespace: pulumi.Input[str], args: NamespacesArgs) -> Namespace:
        other = args.name_for_new_namespace(namespace)
        metadata = ObjectMetaArgs(name=other or namespace, labels=namespace_labels(namespace, args))
        # Renaming a namespace would delete it with all of its contents.
        ignored = ["metadata.name"] if other else None
        opts = pulumi.ResourceOptions(parent=self, protect=args.protect or None, ignore_changes=ignored)
        opts = pulumi.ResourceOptions.merge(opts, args.extra_options(namespace))
        if namespace in shared.NAMESPACES:
            metadata.annotations = shared.build_shared_annotations()
            opts = shared.retain_on_delete(opts)
        if isinstance(namespace, pulumi.Output):
            opts.depends_on = namespace.apply(lambda _: log_refusal(self._check_not_declared(name, namespace)))
        if namespace == args.home or not isinstance(namespace, str):
            named = name_child(derive("{}-{}".format, name, namespace), f"{name}-{name}", opts)
        else:
            usual = f"{name}-{namespace}"
            named = name_shared(usual, opts, namespace) if args.home else (usual, opts)
        return Namespace(*named, metadata=metadata)

    async def _check_not_declared(self, name: str, namespace: pulumi.Output[str]) -> list[pulumi.Resource]:
        """Refuses a name that comes from a Namespace on the same cluster. Returns no dependencies."""
        for source in await namespace.resources():
            if not isinstance(source, Namespace) or provider_of(source) is not provider_of(self):
                continue
            if get_value_at_path(await source.metadata.future(with_unknowns=True), "name") == await namespace.future():
                raise SettingsError(
                    f"{name} would create the namespace that the resource {source.pulumi_resource_name} creates: pass "
                    "create_namespace=False to CeleryApp or Redis, or create_namespaces=False to RabbitMQ or "
                    "PostgreSQL."
                )
        return []


def namespace_labels(namespace: pulumi.Input[str], args: NamespacesArgs) -> dict[str, pulumi.Input[str]]:
    injection = {"istio-injection": "enabled"} if args.has_sidecars(namespace) else {}
    own = {**input_labels(namespace, "namespace"), **NAMESPACE_LABELS, **injection, **args.extra_labels(namespace)}
    return {**args.labels, **own}
