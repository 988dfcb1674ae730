"""One module for each command. Its docstring is the help text, whose first line appears in the list of commands.

A module has ``run``, which returns the exit code or None, and may have ``EXAMPLE`` and ``add_arguments``. ``run``
imports its dependencies lazily, because `make run` and `make down` can use only the standard library. A package has
``COMMANDS`` instead, which names the modules of its subcommands.
"""
