"""The worker that requests rewards from Character, and the scheduler that starts dead-letter replays."""

from dataclasses import dataclass

import pulumi

from ..config.services import ApiSettings, BeatSettings, RewardSettings
from ..library.kubernetes.credentials import plain_env
from ..library.kubernetes.workload import NEVER_TWO
from .app_service import AppService, AppServiceArgs, OnPlatform, service_args
from .character import GRPC
from .platform import bus_env, redis_env
from .scan import state_env

APPLICATION = "scan"
WORKER = "reward-worker"
BEAT = "celery-beat"


@dataclass(frozen=True, kw_only=True)
class RewardsArgs(OnPlatform):
    api: ApiSettings
    worker: RewardSettings
    beat: BeatSettings
    character_host: str


class Rewards(pulumi.ComponentResource):
    """Ready when the workers and the scheduler are ready. Needs the Redis Secret that scan.py creates."""

    def __init__(self, name: str, args: RewardsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:rewards:Rewards", name, None, opts)
        worker = AppService(WORKER, worker_args(args), pulumi.ResourceOptions(parent=self))
        AppService(BEAT, beat_args(args), pulumi.ResourceOptions(parent=self, depends_on=[worker]))
        self.register_outputs({})


def worker_args(args: RewardsArgs) -> AppServiceArgs:
    character = {"CHARACTER_HOST": args.character_host, "CHARACTER_PORT": str(GRPC.number)}
    return service_args(
        args,
        APPLICATION,
        WORKER,
        args.worker,
        env=[*redis_env(args.platform), *plain_env(character), *state_env(args.api), *bus_env(args.platform)],
        secrets=[args.platform.redis.password],
    )


def beat_args(args: RewardsArgs) -> AppServiceArgs:
    return service_args(
        args,
        APPLICATION,
        BEAT,
        args.beat,
        env=plain_env({"DEADLETTER_REPLAY_SECONDS": str(args.beat.deadletter_replay_seconds)}),
        secrets=[],
        rollout=NEVER_TWO,
    )
