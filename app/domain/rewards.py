"""The types for rewards that the scan's tasks, the Character service and the events share."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Annotated
from uuid import UUID

from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, Field, Strict, ValidationError

from app.domain.users import UserId


class RewardStatus(StrEnum):
    """What a scan is worth to its user. The values are also those of the database."""

    NONE = "none"
    GRANTED = "granted"
    """The user has earned the character with this scan."""
    OWNED = "owned"
    """The scan is worth a character that the user already has."""


def _validate_uuid(text: str) -> str:
    if str(UUID(text)) != text:
        raise ValueError("not a UUID in canonical form")
    return text


TaskId = Annotated[str, Field(max_length=36, json_schema_extra={"format": "uuid"}), AfterValidator(_validate_uuid)]
_Category = Annotated[str, Field(max_length=100)]
# PostgreSQL cannot store NUL in text columns.
_Code = Annotated[str, Field(max_length=100, pattern=r"^[^\x00]+$")]
_Text = Annotated[str, Field(max_length=1000, pattern=r"^[^\x00]+$")]


class Classification(BaseModel):
    """What the model has seen. Only recyclable waste has a middle category."""

    model_config = ConfigDict(strict=True, frozen=True)

    major_category: _Category
    middle_category: _Category | None = None
    minor_category: _Category | None = None


class RewardRequest(BaseModel):
    """The request to reward a scan, which is also the argument of the reward task's message.

    It is self-contained, because the message may be delivered or replayed long after the scan's state has expired.
    """

    model_config = ConfigDict(strict=True, frozen=True)

    task_id: TaskId
    user_id: UserId
    classification: Classification
    has_rules: bool
    insufficient: bool
    """Whether the item needs more preparation before disposal."""
    completed_at: Annotated[AwareDatetime, Strict(False)] | None = None
    """When the scan completed. Messages of the first release lack this field."""

    @property
    def may_earn(self) -> bool:
        """Whether the scan can earn anything: a rule applies, and the item is ready for disposal."""
        return self.has_rules and not self.insufficient


@dataclass(frozen=True, kw_only=True)
class Character:
    """A character as it was at the time of the decision.

    The length limits are enforced when it is read from an event.
    """

    code: _Code
    name: _Text
    type: _Text
    dialog: _Text


@dataclass(frozen=True, kw_only=True)
class Reward:
    """The decision on one scan. ``character`` is None when the status is ``none``."""

    status: RewardStatus
    character: Character | None
    catalogue_version: int
    decided_at: datetime


def describe_validation_errors(error: ValidationError) -> str:
    """Describes validation errors without their values, because logs must not contain users' data."""
    return "; ".join(f"{'.'.join(map(str, fault['loc']))} {fault['type']}".strip() for fault in error.errors()[:3])
