"""Provides the RabbitMQ series that ``--rabbitmq`` selects."""

import os

import pytest

from eco2._base.paths import Checkout
from lab import packages
from lab.builder.building import build_application_images
from lab.builder.debian import SeriesUnavailableError
from lab.builder.images import NEXT_BROKER


def require_next_broker() -> None:
    """Builds the lab's image of the next series. If Debian does not have it, the test is skipped, or fails in CI."""
    packages.install_missing(packages.IMAGE_BUILD_PACKAGES)
    try:
        with build_application_images(Checkout.locate_current(), requested=[NEXT_BROKER]) as images:
            images.node_archives()
    except SeriesUnavailableError as error:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(str(error))
