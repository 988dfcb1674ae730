"""A RabbitMQ user with its permissions in one vhost."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.core.v1 import Secret
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.errors import SettingsError
from ..engine.inputs import derive
from ..kubernetes.credentials import FINGERPRINT, fingerprint, secret
from ..kubernetes.labels import input_labels
from ..kubernetes.names import is_object_name, to_label_value
from ..kubernetes.passwords import persistent_password
from .definitions import Rights
from .objects import RabbitmqObject
from .operators import needs_passwords, topology_version_of

COMPONENT = "user"

_READ_BY_OPERATOR = {"rabbitmq.com/topology-operator": "true"}
"""From 1.20 on, the topology operator sees only Secrets with this label."""
_LOGIN = "eco2.dev/login"
"""Annotation with the name of the imported Secret, if clients read that Secret and not the operator's copy."""


@dataclass(frozen=True, kw_only=True)
class UserArgs:
    service: Rights
    """The user's name and rights, and the namespace of its objects, which the broker has to allow."""
    cluster: Mapping[str, pulumi.Input[str]]
    """The broker's ``RabbitMQ.reference``."""
    tags: Sequence[str] = ()
    """RabbitMQ user tags. Without any, the user cannot use the management API."""
    vhost: pulumi.Input[str]
    """The vhost to which the permissions apply."""
    password: pulumi.Input[str] | None = None
    """None generates a password. A topology operator before 1.20 generates it outside Pulumi's state. Changing the
    password recreates the user.
    """
    qualified_names: bool = True
    """Names the user ``NAMESPACE.NAME`` on the broker. Otherwise users with the same name in two namespaces would
    overwrite each other's password. The operator reads this only when it creates the user.
    """


class User(pulumi.ComponentResource):
    """The RabbitMQ user ``NAMESPACE.NAME`` with its ``Rights``, and a Secret with its login. The vhost must exist.

    Pass ``RabbitMQ.reference`` unchanged as ``cluster``, because it carries the topology operator's version.
    """

    secret_name: str
    """The Secret with ``username`` and ``password``. Its name depends on the topology operator's version."""
    username: pulumi.Input[str]
    """The name by which the broker knows the user."""
    identity: pulumi.Output[str]
    """Changes when the user gets another password."""

    def __init__(self, name: str, args: UserArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        service = args.service
        self.secret_name = f"{service.name}-user-credentials"
        if not is_object_name(service.name) or not is_object_name(self.secret_name):
            raise SettingsError(
                f"The user {service.name!r} needs a name that Kubernetes accepts for its Secret: a-z and 0-9, with "
                "hyphens or dots between them, and at most 236 characters."
            )
        super().__init__("eco2:users:User", name, None, opts)
        self._args = args
        self._labels = input_labels(derive(to_label_value, args.vhost), COMPONENT)
        qualified = derive("{}.{}".format, service.namespace, service.name)
        self.username = qualified if args.qualified_names else service.name
        self._has_copy = not needs_passwords(topology_version_of(args.cluster))
        password = args.password
        if not self._has_copy:
            self.secret_name = import_name(service)
            if password is None:
                metadata = self._build_metadata(f"{service.name}-password", self._labels)
                password = persistent_password(f"{name}-password", metadata, pulumi.ResourceOptions(parent=self))
        user = self._declare_user("User", name, user_spec(args), after=self._declare_credentials(name, password))
        self._declare_user(
            "Permission", f"{name}-permission", permission_spec(service, args.cluster, args.vhost), after=user
        )
        uid = user.metadata.apply(lambda metadata: str(metadata.get("uid")))
        self.identity = uid if self._has_copy or password is None else fingerprint(uid, password)
        self.register_outputs({"secret_name": self.secret_name})

    def _build_metadata(self, name: str, labels: Mapping[str, pulumi.Input[str]]) -> ObjectMetaArgs:
        return ObjectMetaArgs(name=name, namespace=self._args.service.namespace, labels=labels)

    def _declare_credentials(self, name: str, password: pulumi.Input[str] | None) -> Secret:
        """Declares the Secret that the operator imports. If it has no password, the operator generates one."""
        metadata = self._build_metadata(import_name(self._args.service), self._labels | _READ_BY_OPERATOR)
        values = {"username": self.username, **({} if password is None else {"password": password})}
        return secret(f"{name}-name", metadata, values, pulumi.ResourceOptions(parent=self))

    def _declare_user(self, kind: str, name: str, spec: Mapping[str, Any], *, after: pulumi.Resource) -> RabbitmqObject:
        """An operator before 1.20 imports a login only once, so the user is recreated when its login changes.

        That includes the way back from 1.20, which removes ``_LOGIN``. The way to 1.20 keeps the user and its
        connections. The Permission is recreated with the user, because the broker deletes a user's rights with it.
        """
        service = self._args.service
        password = self._args.password
        annotations: dict[str, pulumi.Input[str]] = {} if password is None else {FINGERPRINT: fingerprint(password)}
        replacing = [*annotations, *([_LOGIN] if self._has_copy else [])]
        return RabbitmqObject(
            name,
            kind,
            name=service.name,
            namespace=service.namespace,
            labels=self._labels,
            spec=spec,
            annotations=annotations if self._has_copy else annotations | {_LOGIN: self.secret_name},
            opts=pulumi.ResourceOptions(
                parent=self,
                depends_on=[after],
                replace_on_changes=[f'metadata.annotations["{key}"]' for key in replacing],
                delete_before_replace=True,
            ),
        )


def import_name(service: Rights) -> str:
    return f"{service.name}-user"


def user_spec(args: UserArgs) -> dict[str, Any]:
    return {
        "importCredentialsSecret": {"name": import_name(args.service)},
        "rabbitmqClusterReference": args.cluster,
        # The API server stores no empty list.
        **({"tags": list(args.tags)} if args.tags else {}),
    }


def permission_spec(
    service: Rights, cluster: Mapping[str, pulumi.Input[str]], vhost: pulumi.Input[str]
) -> dict[str, Any]:
    return {
        "vhost": vhost,
        "userReference": {"name": service.name},
        "permissions": {"configure": service.configure, "write": service.write, "read": service.read},
        "rabbitmqClusterReference": cluster,
    }
