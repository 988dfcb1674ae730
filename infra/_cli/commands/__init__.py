"""One module for each command. Its docstring is the help text, whose first line appears in the list of commands.

A module has ``run``, which returns the exit code or None, and may have ``EXAMPLE`` and ``add_arguments``. ``run``
imports what it needs by itself, because `make run` and `make down` have only the standard library.
"""
