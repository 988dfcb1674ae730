"""Gives the slow unit tests the setup and fixtures of the quick ones."""

from tests.common.stacks import dev, each_stack, prod, pytest_collection_finish, pytest_configure, variant

__all__ = ["dev", "each_stack", "prod", "pytest_collection_finish", "pytest_configure", "variant"]
