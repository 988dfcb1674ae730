"""Beside the answer: has the scan earned its user a character?

The scan has completed before, whatever happens here. All of it may happen twice: Character gives the same answer to
the same scan, the event's receivers know its rows already, and the record is told what it knows.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from pydantic import ValidationError
from redis import RedisError

from app._languages import Language
from app.character._translations import for_clients
from app.character.client import CharacterClient, CharacterRefused, CharacterUnavailable
from app.character.rewards import Reward, RewardRequest, RewardStatus, faults_of
from app.events import RewardGranted
from app.settings import RewardSettings
from app.state.connection import connect
from app.state.steps import RewardStore
from app.steps.running import Decision, Reject, Retry, Succeeded

logger = logging.getLogger(__name__)

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class RewardStep:
    """Asks Character, tells those who keep what was granted, and shows it to the client, in this order.

    ``publish`` returns when the broker has confirmed the event. What it raises is meant for Celery, not for the reward.
    """

    characters: CharacterClient
    publish: Callable[[RewardGranted], None]
    rewards: RewardStore

    def run(self, argument: Any, retries_left: int) -> Decision:
        """Rewards a completed scan."""
        return self._work(self._grant, argument, retries_left)

    def record(self, argument: Any, retries_left: int) -> Decision:
        """Only has the completed scan kept as an event: whoever gets that rewards it."""
        return self._work(self._record, argument, retries_left)

    def _work(self, ask: Callable[[RewardRequest], bool], argument: Any, retries_left: int) -> Decision:
        try:
            request = RewardRequest.model_validate(argument)
        except ValidationError as error:
            return Reject(f"it asks for no reward: {faults_of(error)}")
        try:
            # An outage of Character must not leave open what can earn nothing.
            is_news = not request.may_earn and self.rewards.show(request.task_id, {"status": RewardStatus.NONE})
            return Succeeded(ask(request) or is_news)
        except CharacterRefused as error:
            return Reject(f"Character refuses: {error}")
        except CharacterUnavailable as error:
            return _later(f"Character: {error}", retries_left)
        except RedisError as error:
            return _later(f"Redis: {error!r}", retries_left)

    def _grant(self, request: RewardRequest) -> bool:
        """Whether what is shown is news."""
        reward = _answered(self.characters.grant_reward, request)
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
        return self.rewards.show(request.task_id, _shown(reward, self.rewards.language_of(request.task_id)))

    def _record(self, request: RewardRequest) -> bool:
        _answered(self.characters.record_scan, request)
        return False


def reward_step(settings: RewardSettings, publish: Callable[[RewardGranted], None]) -> RewardStep:
    """The step of a process with these settings. It connects when it is first used."""
    characters = CharacterClient(
        settings.character_host, settings.character_port, timeout_seconds=settings.character_timeout_seconds
    )
    store = RewardStore(connect(settings, settings.worker_concurrency), ttl_seconds=settings.state_ttl_seconds)
    return RewardStep(characters=characters, publish=publish, rewards=store)


def _answered(ask: Callable[[RewardRequest], T], request: RewardRequest) -> T:
    """Character's answer. A fault of ours may pass, like an outage."""
    try:
        return ask(request)
    except (CharacterRefused, CharacterUnavailable):
        raise
    except Exception as error:
        logger.exception("the reward has a fault")
        raise CharacterUnavailable(repr(error)) from error


def _later(reason: str, retries_left: int) -> Decision:
    return Retry(reason) if retries_left > 0 else Reject(reason)


def _shown(reward: Reward, language: Language) -> dict[str, Any]:
    """What clients see of a decision in ``result.reward``."""
    if reward.character is None:
        return {"status": RewardStatus.NONE}
    return {"status": reward.status, "character": for_clients(reward.character, language)}
