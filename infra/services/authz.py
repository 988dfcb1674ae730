"""The authorisation service: it answers Envoy's ext_authz gRPC calls from an in-memory block list."""

from dataclasses import dataclass

import pulumi

from ..config.services import AuthzSettings
from ..library.kubernetes.probes import Port
from ..library.kubernetes.workload import CACHE, KEEP_ALL, Exposure
from .app_service import AppService, AppServiceArgs, OnPlatform, service_args
from .platform import Credentials, redis_env

APPLICATION = "auth"
SERVICE = "authz"

GRPC = Port(name="grpc", number=50052)


@dataclass(frozen=True, kw_only=True)
class AuthzArgs(OnPlatform):
    service: AuthzSettings


class Authz(pulumi.ComponentResource):
    """Ready when every pod has loaded the block list."""

    def __init__(self, name: str, args: AuthzArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:authz:Authz", name, None, opts)
        credentials = Credentials(namespace=args.namespace, application=APPLICATION, parent=self)
        needed = [credentials.redis(args.platform)]
        AppService(SERVICE, authz_args(args), pulumi.ResourceOptions(parent=self, depends_on=needed))
        self.register_outputs({})


def authz_args(args: AuthzArgs) -> AppServiceArgs:
    return service_args(
        args,
        APPLICATION,
        SERVICE,
        args.service,
        env=redis_env(args.platform),
        secrets=[args.platform.redis.password],
        rollout=KEEP_ALL,
        probes=CACHE,
        exposure=Exposure(port=GRPC.number, target=GRPC),
    )
