"""Reports whether a broker's release series still has community support, and how to move to a newer one."""

import shlex
from datetime import date

from eco2._cli.doctor.remedies import update_command
from eco2._cli.findings import Finding, ok_finding, set_command, warning_finding
from eco2._cli.preflight.images import BROKER_IMAGE
from eco2._cli.stack import Stack
from eco2._routing.versions import Version, rabbitmq_image_version
from infra.library.rabbitmq.versions import END_OF_SUPPORT, NEWEST_IMAGE, find_upgrade_problem
from infra.library.settings.keys import defaults

SUBJECT = "rabbitmq version"

_GUIDE = "docs/how-to/upgrade.md#upgrade-rabbitmq"
_RELEASES = "https://www.rabbitmq.com/release-information"


def check_support(stack: Stack, broker: str, image: str, today: date, *, is_own: bool) -> Finding:
    """Only warns, because an unsupported series still works."""
    if not (series := _find_series(image)):
        text = f"Doctor cannot tell whether {broker} runs a supported series: the tag of {image} names none."
        return warning_finding(SUBJECT, f"{text} Use an image whose tag starts with RabbitMQ's version.")
    runs = f"{broker} runs RabbitMQ {series[0]}.{series[1]}"
    if series > max(END_OF_SUPPORT):
        return warning_finding(SUBJECT, f"{runs}. Doctor cannot tell when its support ends. See {_RELEASES}.")
    end = END_OF_SUPPORT.get(series)
    if end and today <= end:
        untested = " Eco² is not tested with this series." if series > _find_series(NEWEST_IMAGE) else ""
        return ok_finding(SUBJECT, f"{runs}, which has community support until {end}.{untested}")
    text = f"{runs}, whose community support {f'ended on {end}' if end else 'has ended'}."
    if not is_own:
        return warning_finding(SUBJECT, f"{text} Ask the broker's owner to upgrade it.")
    if _find_series(NEWEST_IMAGE) <= series < (newest := max(END_OF_SUPPORT)):
        advice = f"You can upgrade to {newest[0]}.{newest[1]}, with which this release of Eco² is not tested."
        return warning_finding(SUBJECT, f"{text} {advice} Read {_GUIDE} first.")
    if series >= _find_series(NEWEST_IMAGE):
        return warning_finding(
            SUBJECT, f"{text} This release of Eco² knows no newer series. Update it, and see {_GUIDE}."
        )
    advice = " ".join(filter(None, (text, find_upgrade_problem(series, _find_series(NEWEST_IMAGE)))))
    return warning_finding(SUBJECT, f"{advice} Read {_GUIDE} first.", command=_format_upgrade_commands(stack, series))


def _find_series(image: str) -> Version:
    """Returns the series in the image's tag, or an empty tuple."""
    return (rabbitmq_image_version(image) or ())[:2]


def _format_upgrade_commands(stack: Stack, series: Version) -> str:
    """Returns the commands of the next step, or "". The first update gives the old brokers today's configuration."""
    update = update_command(stack)
    setup = f"eco2 setup --stack {shlex.quote(stack.name)}"
    for image in (NEWEST_IMAGE, str(defaults()["rabbitmqImage"])):
        if not find_upgrade_problem(series, rabbitmq_image_version(image)):
            return " && ".join((update, set_command(stack.name, BROKER_IMAGE, image), setup, update))
    return ""
