"""Finds the broker's release series in a manifest, a Compose file or a chart's values."""

import re

from eco2._routing.series import NEWEST, Series

_VERSION = r"""["']?(\d{1,2})(?:\.(\d{1,2}))?\b"""
_IMAGE = re.compile(rf"""(?m)^[ -]*+image: ["']?(?:[\w.:/-]{{1,200}}/)?rabbitmq:{_VERSION}""")
_REPOSITORY_AND_TAG = re.compile(
    rf"""(?m)^( ++)repository: ["']?(?:[\w.:/-]{{1,200}}/)?rabbitmq["']?\n(?:\1[^\n]*+\n){{0,5}}?\1tag: {_VERSION}"""
)
_LAST_SERIES = {3: (3, 13), NEWEST.series[0]: NEWEST.series}
"""What a tag without a minor version stands for."""


def find_image_series(text: str) -> set[Series]:
    versions = (match.groups()[-2:] for pattern in (_IMAGE, _REPOSITORY_AND_TAG) for match in pattern.finditer(text))
    found = ((int(major), int(minor)) if minor else _LAST_SERIES.get(int(major)) for major, minor in versions)
    return set(filter(None, found))
