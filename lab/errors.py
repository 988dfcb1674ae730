"""Defines the exception that the lab shows without a traceback."""


class LabError(Exception):
    """An error that the user can act on. Its message says what failed and, if known, what to do."""
