"""Reports whether a broker's release has community support or known advisories, and how to move to a newer one."""

import shlex
from datetime import date

from eco2._cli.doctor.remedies import update_command
from eco2._cli.findings import Finding, ok_finding, set_command, warning_finding
from eco2._cli.preflight.images import BROKER_IMAGE
from eco2._cli.stack import Stack
from eco2._routing.versions import Version, format_version, rabbitmq_image_version
from infra.library.rabbitmq.versions import (
    END_OF_SUPPORT,
    FIRST_FIXED_SERIES,
    NEWEST_RELEASES,
    choose_image,
    find_rolling_upgrade_risk,
    find_upgrade_problem,
    is_official_release,
)

SUBJECT = "rabbitmq version"

_GUIDE = "docs/how-to/upgrade.md#upgrade-rabbitmq"
_RELEASES = "https://www.rabbitmq.com/release-information"


def check_support(stack: Stack, broker: str, image: str, today: date, *, is_own: bool) -> Finding:
    """Only warns, because an unsupported release still works."""
    if not (version := rabbitmq_image_version(image)):
        text = f"Doctor cannot tell whether {broker} runs a supported series: the tag of {image} names none."
        return warning_finding(SUBJECT, f"{text} Use an image whose tag starts with RabbitMQ's version.")
    series = version[:2]
    runs = f"{broker} runs RabbitMQ {format_version(version)}"
    if series > max(END_OF_SUPPORT):
        return warning_finding(SUBJECT, f"{runs}. Doctor cannot tell when its support ends. See {_RELEASES}.")
    end = END_OF_SUPPORT.get(series)
    is_supported = end is not None and today <= end
    if is_supported:
        text = f"{runs}, which has community support until {end}."
    else:
        text = f"{runs}, whose community support {f'ended on {end}' if end else 'has ended'}."
    advisories = _describe_advisories(version)
    if is_supported and not advisories:
        return ok_finding(SUBJECT, text)
    text = f"{text} {advisories}".strip()
    if not is_own:
        return warning_finding(SUBJECT, f"{text} Ask the broker's owner to upgrade it.")
    target = NEWEST_RELEASES[series] if is_supported else _find_next_release(version)
    if not target:
        obstacle = find_upgrade_problem(version, max(NEWEST_RELEASES.values()))
        advice = obstacle or "This release of Eco² knows no newer series, so update it."
        return warning_finding(SUBJECT, f"{text} {advice} Read {_GUIDE} first.")
    if not is_official_release(image):
        advice = f"Set {BROKER_IMAGE} to an image of {format_version(target)}."
        return warning_finding(SUBJECT, f"{text} {advice} Read {_GUIDE} first.")
    return warning_finding(SUBJECT, f"{text} Read {_GUIDE} first.", command=_format_commands(stack, version, target))


def _describe_advisories(version: Version) -> str:
    newest = NEWEST_RELEASES.get(version[:2])
    if not newest or version[:2] < FIRST_FIXED_SERIES:
        return "It has security advisories that no public release of its series fixes."
    if version == version[:2]:
        return f"Its tag names no patch release, and those before {format_version(newest)} have security advisories."
    return f"It has security advisories, which {format_version(newest)} fixes." if version < newest else ""


def _find_next_release(version: Version) -> Version | None:
    """Returns the newest release that brokers of this version can safely reach in one step."""
    reachable = (
        release
        for release in NEWEST_RELEASES.values()
        if release > version and not find_upgrade_problem(version, release)
    )
    return max((release for release in reachable if not find_rolling_upgrade_risk(version, release)), default=None)


def _format_commands(stack: Stack, version: Version, target: Version) -> str:
    """Before another series, an update gives the old brokers today's configuration."""
    update = update_command(stack)
    commands = [f"eco2 setup --stack {shlex.quote(stack.name)}", update]
    if target[:2] != version[:2]:
        commands[:0] = [update, set_command(stack.name, BROKER_IMAGE, choose_image([target]))]
    return " && ".join(commands)
