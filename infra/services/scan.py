"""The scan service: the API that takes photos, the workers that run the chain, and their model if it is built in."""

from dataclasses import dataclass, replace
from typing import cast

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs, Service

from ..application import Address, model_timeout
from ..config.gateway import GatewaySettings
from ..config.services import ApiSettings, ModelSettings, WebhookSettings, WorkerSettings
from ..library.kubernetes.credentials import plain_env, secret_env
from ..library.kubernetes.labels import metadata_of, selector
from ..library.kubernetes.probes import Port
from ..library.kubernetes.workload import (
    GRACE_SECONDS,
    KEEP_ALL,
    NAMES_SETTLE_SECONDS,
    SERVER,
    TMP_SIZE,
    Exposure,
    service_spec,
)
from . import api_service, builtin_model, character, gateway, namespaces
from .app_service import HEALTH, AppService, AppServiceArgs, OnPlatform, service_args
from .gateway import Gateway, GatewayArgs
from .platform import Credentials, redis_env
from .webhooks import SECRET, SECRET_KEY, webhooks_env

APPLICATION = "scan"
API = "scan-api"
WORKER = "scan-worker"

HTTP = Port(name="http", number=8000)
BEHIND_GATEWAY = "scan-api-pods"
"""The Service through which the gateway finds the API pods. Clients call ``scan-api``, with or without a gateway."""
CHARACTER_HOST = f"{character.SERVICE}.{namespaces.CHARACTER}.svc"
"""The hostname of Character, which serves users' histories and rewards."""
MODEL_SECRET = "model"
MODEL_KEY = "apiKey"


@dataclass(frozen=True, kw_only=True)
class ScanArgs(OnPlatform):
    api: ApiSettings
    worker: WorkerSettings
    model: ModelSettings
    webhooks: WebhookSettings
    gateway: GatewaySettings | None
    """If None, clients or the cluster's gateway call the API pods directly."""
    on_aws: bool
    """Whether a load balancer gets the AWS annotations."""
    worker_reaches_internet: bool
    """Whether the workers may connect to port 443 of any public address, and so can download an ``image_url``."""


class Scan(pulumi.ComponentResource):
    """Ready when all API and worker pods are ready. The reward pods also use the Secrets that it creates."""

    service: Service
    """The Service that clients call."""

    def __init__(self, name: str, args: ScanArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:scan:Scan", name, None, opts)
        credentials = Credentials(namespace=args.namespace, application=APPLICATION, parent=self)
        redis_secret = credentials.redis(args.platform)
        model = self._declare_model(args, credentials)
        api_secrets = [redis_secret, credentials.secret(SECRET, {SECRET_KEY: args.webhooks.secret})]
        api = AppService(API, api_args(args), pulumi.ResourceOptions(parent=self, depends_on=api_secrets))
        AppService(
            WORKER,
            worker_args(args),
            pulumi.ResourceOptions(parent=self, depends_on=[redis_secret, model]),
        )
        assert api.service is not None
        self.service = api.service if args.gateway is None else self._declare_gateway(args, args.gateway, api)
        self.register_outputs({})

    def _declare_model(self, args: ScanArgs, credentials: Credentials) -> pulumi.Resource:
        """Declares the workers' prerequisite: the built-in model, or the key of an external one."""
        if not args.model.is_builtin:
            return credentials.secret(MODEL_SECRET, {MODEL_KEY: args.model.api_key})
        server = builtin_model.build_server_args(args, args.model)
        return AppService(builtin_model.SERVICE, server, pulumi.ResourceOptions(parent=self))

    def _declare_gateway(self, args: ScanArgs, settings: GatewaySettings, api: AppService) -> Service:
        """Declares the gateway. The Service stays a child of the API, or Pulumi would replace it and its address."""
        address = Address(host=f"{BEHIND_GATEWAY}.{args.namespace}.svc", port=cast(int, HTTP.number))
        # Depending on all of ``api`` would be circular, because the Service below is its child.
        needed: list[pulumi.Resource] = [api.service] if api.service else []
        by_ip = args.api.has_ip_targets
        in_front = Gateway(
            gateway.SERVICE,
            GatewayArgs(
                namespace=args.namespace, platform=args.platform, settings=settings, api=address, is_ip_target=by_ip
            ),
            pulumi.ResourceOptions(parent=self, depends_on=needed),
        )
        # With readiness gates, pods wait for the Service. If it waited for them too, a port change would deadlock.
        first = needed if by_ip else [in_front.deployment]
        exposure = public(args, gateway.HTTPS if settings.tls_secret else gateway.HTTP)
        return Service(
            API,
            metadata=metadata_of(API, args.namespace, APPLICATION, API, exposure.annotations),
            spec=service_spec(exposure, selector(gateway.APPLICATION, gateway.SERVICE)),
            opts=pulumi.ResourceOptions(parent=api, depends_on=first),
        )


def public(args: ScanArgs, target: Port) -> Exposure:
    return api_service.build_service_exposure(
        args.api,
        target,
        on_aws=args.on_aws,
        pods_end_tls=target == gateway.HTTPS,
        high_availability=args.platform.high_availability,
    )


def api_args(args: ScanArgs) -> AppServiceArgs:
    about_users = {"CHARACTER_HOST": CHARACTER_HOST, "CHARACTER_PORT": str(character.GRPC.number)}
    limits = {
        "OUTBOX_MAX_ENTRIES": str(args.api.outbox_max_entries),
        "USER_OPEN_SCANS": str(args.api.user_open_scans),
        "USER_SCANS_PER_DAY": str(args.api.user_scans_per_day),
    }
    service = service_args(
        args,
        APPLICATION,
        API,
        args.api,
        env=[
            *redis_env(args.platform),
            *plain_env(about_users | limits),
            *plain_env({"MODEL_KIND": "builtin"} if args.model.is_builtin else {}),
            *plain_env({"IMAGE_URL_DOWNLOADER": "none"} if _choose_downloader(args) == "none" else {}),
            *_timeout_env(args.model),
            *state_env(args.api),
            *webhooks_env(args.webhooks),
        ],
        secrets=[args.platform.redis.password, args.webhooks.secret],
        port=HTTP,
        lives_on=HEALTH,
        rollout=KEEP_ALL,
        # On the health port, /readyz checks the photo decoder, and not Redis.
        probes=replace(SERVER, readiness="/readyz"),
        exposure=public(args, HTTP)
        if args.gateway is None
        else Exposure(
            port=HTTP.number,
            target=HTTP,
            headless=True,
            name=BEHIND_GATEWAY,
            settle_seconds=NAMES_SETTLE_SECONDS,
        ),
    )
    # Uploads are buffered in /tmp.
    return replace(service, disk_request=TMP_SIZE)


def worker_args(args: ScanArgs) -> AppServiceArgs:
    concurrency = plain_env({"WORKER_CONCURRENCY": str(args.worker.concurrency)})
    service = service_args(
        args,
        APPLICATION,
        WORKER,
        args.worker,
        env=[
            *redis_env(args.platform),
            *model_env(args.model, args.namespace, high_availability=args.platform.high_availability),
            *_timeout_env(args.model),
            *_request_fields_env(args.model),
            *plain_env({"IMAGE_URL_DOWNLOADER": _choose_downloader(args)}),
            *concurrency,
            *state_env(args.api),
        ],
        secrets=[args.platform.redis.password, *([] if args.model.is_builtin else [args.model.api_key])],
    )
    extra_seconds = max(args.model.timeout_seconds - model_timeout.DEFAULT_SECONDS, 0)
    return replace(service, grace_seconds=GRACE_SECONDS + extra_seconds)


def _timeout_env(model: ModelSettings) -> list[EnvVarArgs]:
    is_default = model.timeout_seconds == model_timeout.DEFAULT_SECONDS
    return plain_env({} if is_default else {"MODEL_TIMEOUT_SECONDS": str(model.timeout_seconds)})


def _request_fields_env(model: ModelSettings) -> list[EnvVarArgs]:
    fields = "" if model.is_builtin else model.request_fields
    return plain_env({"MODEL_REQUEST_FIELDS": fields} if fields else {})


def _choose_downloader(args: ScanArgs) -> str:
    return args.model.downloader or ("worker" if args.worker_reaches_internet else "none")


def model_env(model: ModelSettings, namespace: str, *, high_availability: bool) -> list[EnvVarArgs]:
    address = {"MODEL_BASE_URL": model.base_url, "MODEL_VISION": model.vision, "MODEL_ANSWER": model.answer}
    if model.is_builtin:
        return plain_env(
            address | {"MODEL_BASE_URL": builtin_model.base_url(namespace, high_availability=high_availability)}
        )
    return [*plain_env(address), secret_env("MODEL_API_KEY", MODEL_SECRET, MODEL_KEY)]


def state_env(api: ApiSettings) -> list[EnvVarArgs]:
    """Returns the variables for every service that writes a scan's state."""
    return plain_env({"STATE_TTL_SECONDS": str(api.state_ttl_seconds)})
