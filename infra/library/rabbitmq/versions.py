"""Chooses a broker's image, and checks which RabbitMQ upgrades are safe. See docs/how-to/upgrade.md.

`make run` uses this module, so it may import no third-party package.
"""

from collections.abc import Collection
from datetime import date

from eco2._routing.versions import Version, format_version, rabbitmq_image_version

NEWEST_RELEASES: dict[Version, Version] = {(4, 2): (4, 2, 9), (4, 3): (4, 3, 9), (4, 4): (4, 4, 2)}
"""The newest public release of each series. Every earlier one has security advisories."""
FIRST_FIXED_SERIES = (4, 3)
"""In earlier series, even the newest public release has security advisories."""

_OFFICIAL_IMAGE = "rabbitmq:{}-management"

NEWEST_SERIES = format_version(max(NEWEST_RELEASES))
NEWEST_IMAGE = _OFFICIAL_IMAGE.format(format_version(max(NEWEST_RELEASES.values())))
"""The image of a new broker."""

END_OF_SUPPORT: dict[Version, date] = {(4, 2): date(2026, 7, 31), (4, 3): date(2027, 1, 31), (4, 4): date(2027, 7, 31)}
"""The last day of each series' community support. Older series have none."""

_STOPS = ((3, 13), (4, 2))
"""Release series that an upgrade cannot skip, because the next one requires their feature flags. See the release notes
of 4.2.0 and 4.3.0.
"""

_RULED_OUT = {(4, 2, 6): "4.2.7", (4, 3, 0): "4.3.1"}
"""Releases that require the configure permission for a passive declare, each with the release that fixes this."""

_BEFORE_ERLANG_CHANGE = (4, 3, 7)
"""The release through which a rolling upgrade to a later series should go, because that series has a newer Erlang."""


def choose_image(versions: Collection[Version | None]) -> str:
    """Returns the image for brokers whose data these versions have written. None is an unknown version.

    Without data, that is the newest image. Otherwise it is the newest known release of the data's series. The result
    is empty if that series is unknown, or if there are several.
    """
    if not versions:
        return NEWEST_IMAGE
    known = [version for version in versions if version]
    if len(known) < len(versions) or len({version[:2] for version in known}) > 1:
        return ""
    return _OFFICIAL_IMAGE.format(format_version(max(*known, NEWEST_RELEASES.get(known[0][:2], ()))))


def is_official_release(image: str) -> bool:
    """Returns whether the image names a patch release as ``choose_image`` does, with or without a digest."""
    version = rabbitmq_image_version(image) or ()
    return len(version) == 3 and image.partition("@")[0] == _OFFICIAL_IMAGE.format(format_version(version))


def find_upgrade_problem(old: Version | None, new: Version | None) -> str:
    """Returns why ``new`` must not run on data from ``old``, or an empty string. ``old`` is None without data."""
    if new is None:
        return ""
    if new in _RULED_OUT:
        return (
            f"RabbitMQ {format_version(new)} reports a queue's length only to users who may also delete the "
            f"queue, so dead letters could not be listed or retried. Use {_RULED_OUT[new]} or later."
        )
    if old is None:
        return ""
    before = old[:2]
    after = new[:2]
    if after < before:
        return (
            f"RabbitMQ cannot go back from {format_version(before)} to {format_version(after)}: "
            f"the older version does not open the newer one's data. Keep an image of {format_version(before)}."
        )
    if stop := next((series for series in _STOPS if before < series < after), None):
        return (
            f"RabbitMQ cannot go from {format_version(before)} to {format_version(after)} in one step. "
            f"Update to the newest {format_version(stop)}.x first, "
            "and continue when all its feature flags are enabled."
        )
    return ""


def find_rolling_upgrade_risk(old: Version | None, new: Version | None) -> str:
    """Returns why brokers of the two versions may not work together during an upgrade, or an empty string."""
    if old is None or new is None or old >= _BEFORE_ERLANG_CHANGE or new[:2] <= _BEFORE_ERLANG_CHANGE[:2]:
        return ""
    return (
        f"A rolling upgrade from RabbitMQ {format_version(old)} to {format_version(new)} may fail, because their "
        f"Erlang versions differ. Update to {format_version(_BEFORE_ERLANG_CHANGE)} or a later patch release first."
    )
