"""Provides a mock Pulumi engine that records the resources that a program registers.

Each recording runs in its own context, so no state leaks into the next test. It ends only after all registrations have
completed, so a test can safely assert that a resource is absent.
"""

from tests.common.stacks import dev, each_stack, prod, pytest_collection_finish, pytest_configure, variant

__all__ = ["dev", "each_stack", "prod", "pytest_collection_finish", "pytest_configure", "variant"]
