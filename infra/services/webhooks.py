"""The worker that sends webhooks to their receivers."""

from dataclasses import dataclass

import pulumi
from pulumi_kubernetes.core.v1 import EnvVarArgs

from ..config.services import WebhookSettings
from ..library.kubernetes.credentials import plain_env, secret_env
from .app_service import AppService, AppServiceArgs, OnPlatform, service_args
from .platform import redis_env

APPLICATION = "scan"
WORKER = "webhook-worker"
SECRET = "webhooks"
SECRET_KEY = "secret"


@dataclass(frozen=True, kw_only=True)
class WebhooksArgs(OnPlatform):
    worker: WebhookSettings


class Webhooks(pulumi.ComponentResource):
    """Ready when the worker is ready. Needs the Secrets for Redis and webhooks that scan.py creates."""

    def __init__(self, name: str, args: WebhooksArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:webhooks:Webhooks", name, None, opts)
        AppService(WORKER, worker_args(args), pulumi.ResourceOptions(parent=self))
        self.register_outputs({})


def worker_args(args: WebhooksArgs) -> AppServiceArgs:
    return service_args(
        args,
        APPLICATION,
        WORKER,
        args.worker,
        env=[*redis_env(args.platform), *webhooks_env(args.worker)],
        secrets=[args.platform.redis.password, args.worker.secret],
    )


def webhooks_env(settings: WebhookSettings) -> list[EnvVarArgs]:
    """Returns the variables for services that validate webhook URLs and derive users' signing secrets."""
    private = plain_env({"WEBHOOK_PRIVATE_CIDRS": settings.private_cidrs})
    return [secret_env("WEBHOOK_SECRET", SECRET, SECRET_KEY), *private]
