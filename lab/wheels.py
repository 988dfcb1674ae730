"""``python -m lab.wheels`` fails if requirements.lock has no wheels for this Python, before anything is installed."""

import platform
import sys

NEWEST_PYTHON = (3, 15)


def install_problem(version: tuple[int, int], system: str, machine: str) -> str:
    """Return why the tests cannot be installed and what to do, or "" if they can."""
    if (system, machine) == ("Darwin", "x86_64"):
        return "the tests need packages that have no wheels for Intel Macs. Run them on Linux; `make run` works here"
    if version > NEWEST_PYTHON:
        newest, found = ("{}.{}".format(*parts) for parts in (NEWEST_PYTHON, version))
        return (
            f"the tests need Python 3.11 to {newest}, but this is {found}. "
            f"Delete .venv if it exists, and run `make test PYTHON=python{newest}`"
        )
    return ""


if __name__ == "__main__":
    if message := install_problem(sys.version_info[:2], platform.system(), platform.machine()):
        sys.exit(f"error: {message}")
