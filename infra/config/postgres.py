"""Settings of the CloudNativePG operator and of the move to replicated stores."""

from dataclasses import dataclass
from typing import Annotated

from ..library.engine.checks import check_name, one_of
from ..library.engine.errors import SettingsError
from ..library.postgres.flows import OPERATOR_NAMESPACE
from ..library.settings.keys import Group, Key
from .backups import BackupSettings

_OWN = "own"
_EXISTING = "existing"
_FORWARD = "forward"
_BACK = "back"


@dataclass(frozen=True, kw_only=True)
class PostgresOperatorSettings(Group):
    """The CloudNativePG operator, which highAvailability requires."""

    whose: Annotated[str, Key("postgresOperator", one_of(_OWN, _EXISTING))]
    namespace: Annotated[str, Key("postgresOperatorNamespace", check_name)]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.is_own and self.namespace != OPERATOR_NAMESPACE:
            raise SettingsError(
                "postgresOperatorNamespace needs postgresOperator existing: the manifest installs the operator in "
                f"{OPERATOR_NAMESPACE}."
            )

    @property
    def is_own(self) -> bool:
        return self.whose == _OWN


def _check_direction(name: str, direction: str) -> None:
    if direction:
        one_of(_FORWARD, _BACK)(name, direction)


@dataclass(frozen=True, kw_only=True)
class MoveSettings(Group):
    """Set for the one update that turns highAvailability on or off in a running stack."""

    direction: Annotated[str, Key("moveStores", _check_direction)]

    @property
    def is_forward(self) -> bool:
        return self.direction == _FORWARD

    @property
    def is_back(self) -> bool:
        return self.direction == _BACK


def check_stores(move: MoveSettings, backups: BackupSettings, *, is_high: bool, has_own_postgres: bool) -> None:
    """Raises ``SettingsError`` for a move or for backups that this stack cannot make."""
    if move.direction and move.is_forward != is_high:
        raise SettingsError(
            f"moveStores {move.direction} needs highAvailability {str(move.is_forward).lower()}. "
            "See docs/how-to/high-availability.md for the steps in both directions."
        )
    given = {"backupUrl": backups.url, "restoreUrl": backups.restore_url, "awsBackups": backups.by_aws}
    for key, value in given.items():
        if value and not has_own_postgres:
            raise SettingsError(f"Unset {key}: RDS, or the server of postgresHost, has its own backups.")
        if value and not is_high:
            raise SettingsError(
                f"{key} needs highAvailability, because CloudNativePG makes and restores the backups. Enable it "
                f"(docs/how-to/high-availability.md), or unset {key} and use pg_dump "
                "(docs/how-to/backup-and-restore.md)."
            )
    if move.direction and backups.restore_url:
        raise SettingsError(
            "restoreUrl starts a new stack from a backup, and moveStores moves the data of a running one. Unset one."
        )
