"""Refuses the changes that CloudNativePG would reject or ignore."""

from pulumi.output import contains_unknowns

from ..engine.errors import SettingsError
from ..kubernetes.changes import Change, describe_object
from ..kubernetes.hooks import Inputs
from .spec import get_restore_source

OTHER_MAJOR = "that version cannot open the data files"


def check_catalog(old: Inputs, new: Inputs) -> None:
    Change(describe_object(new), old, new).require_not_lower("PostgreSQL version", "spec.images[0].major", OTHER_MAJOR)


def check_cluster(old: Inputs, new: Inputs) -> None:
    Change(describe_object(new), old, new).check_volume("spec.storage.size", "spec.storage.storageClass")
    bootstrap = Change(describe_object(new), _get_bootstrap_settings(old), _get_bootstrap_settings(new))
    for argument in ("database", "owner"):
        bootstrap.require_unchanged(argument, argument, "it is created only at the first start")
    check_restore(old, new)


def _get_bootstrap_settings(inputs: Inputs) -> Inputs:
    methods = inputs["spec"]["bootstrap"]
    return dict(methods.get("recovery") or methods["initdb"])


def check_restore(old: Inputs, new: Inputs) -> None:
    """Rejects a restore into an existing database. The error omits the bucket's URL, which may be a secret."""
    wanted = get_restore_source(new["spec"])
    if wanted and wanted != get_restore_source(old["spec"]) and not contains_unknowns(list(wanted)):
        raise SettingsError(
            f"The database {new['metadata']['name']} exists, so nothing would be restored from the backups of "
            f"{wanted[1]}. Undo the change, and restore into a new database. See docs/how-to/backup-and-restore.md."
        )
