"""Decides whether a completed scan earns a character. A failure here does not affect the scan's answer.

Every part is idempotent: Character repeats its decision, the savers ignore known rows, and an unchanged reward does not
change the record.

If the broker loses messages while Character is unavailable, a scan that earns no reward can be missing from ``GET
/me``.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from pydantic import ValidationError
from redis import RedisError

from app.character.client import CharacterClient, CharacterRefused, CharacterUnavailable
from app.character.translations import localize_character
from app.domain.languages import Language
from app.domain.rewards import Reward, RewardRequest, RewardStatus, describe_validation_errors
from app.events import RewardGranted
from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.settings import RewardSettings
from app.state.connection import connect_redis
from app.state.steps import RewardStore

logger = logging.getLogger(__name__)

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class RewardStep:
    """Asks Character, publishes the grant, and then shows the reward to the client.

    ``publish`` returns after the broker's confirm. Its exceptions are left for Celery to handle.
    """

    characters: CharacterClient
    publish: Callable[[RewardGranted], None]
    rewards: RewardStore
    only_records: bool = False
    """Whether to only store the scan's event. With Kafka, the consumer of that event decides the reward."""

    def run(self, argument: object) -> bool:
        """Rewards a completed scan, and returns whether its record changed.

        Raises ``TemporaryFailure`` or ``PermanentFailure``.
        """
        ask = self._record_scan if self.only_records else self._grant_reward
        try:
            request = RewardRequest.model_validate(argument)
        except ValidationError as error:
            raise PermanentFailure(f"it asks for no reward: {describe_validation_errors(error)}") from None
        try:
            # A scan that cannot earn anything is settled first, so that it does not stay pending while Character is
            # unavailable.
            is_news = not request.may_earn and self.rewards.store_reward(request.task_id, {"status": RewardStatus.NONE})
            return ask(request) or is_news
        except CharacterRefused as error:
            raise PermanentFailure(f"Character refuses: {error}") from error
        except CharacterUnavailable as error:
            raise TemporaryFailure(f"Character: {error}") from error
        except RedisError as error:
            raise TemporaryFailure(f"Redis: {error!r}") from error

    def _grant_reward(self, request: RewardRequest) -> bool:
        """Grants the reward, and returns whether the scan's record changed."""
        reward = _call_character(self.characters.grant_reward, request)
        if reward.status is RewardStatus.GRANTED and reward.character is not None:
            granted = RewardGranted(
                task_id=request.task_id,
                user_id=request.user_id,
                character=reward.character,
                granted_at=reward.decided_at,
            )
            self.publish(granted)
        if not request.may_earn:
            return False
        return self.rewards.store_reward(
            request.task_id, build_reward_field(reward, self.rewards.get_scan_language(request.task_id))
        )

    def _record_scan(self, request: RewardRequest) -> bool:
        _call_character(self.characters.record_scan, request)
        return False


def create_reward_step(
    settings: RewardSettings, publish: Callable[[RewardGranted], None], *, only_records: bool = False
) -> RewardStep:
    """Creates the step from the settings. It connects on first use."""
    characters = CharacterClient(
        settings.character_host, settings.character_port, timeout_seconds=settings.character_timeout_seconds
    )
    store = RewardStore(connect_redis(settings, settings.worker_concurrency), ttl_seconds=settings.state_ttl_seconds)
    return RewardStep(characters=characters, publish=publish, rewards=store, only_records=only_records)


def _call_character(ask: Callable[[RewardRequest], T], request: RewardRequest) -> T:
    """Returns Character's response. An unexpected exception is retried like an outage."""
    try:
        return ask(request)
    except (CharacterRefused, CharacterUnavailable):
        raise
    except Exception as error:
        logger.exception("unhandled error while asking Character")
        raise CharacterUnavailable(repr(error)) from error


def build_reward_field(reward: Reward, language: Language) -> dict[str, Any]:
    """Returns the value of ``result.reward``."""
    if reward.character is None:
        return {"status": RewardStatus.NONE}
    return {"status": reward.status, "character": localize_character(reward.character, language)}
