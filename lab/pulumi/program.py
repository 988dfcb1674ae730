"""Runs a Pulumi program for the language host, which sends the engine's request on stdin.

This file runs in the project's environment, so it imports only the standard library and Pulumi's SDK.
"""

import asyncio
import logging
import os
import runpy
import sys
import traceback
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pulumi
import pulumi.runtime.settings
import pulumi.runtime.stack
from pulumi.runtime.proto import language_pb2 as language

REPORTED = 32
"""The exit code of a program that has failed and has already told the user why."""
PLAIN_SDK = "ECO2_PLAIN_SDK"
"""With this environment variable, the SDK stays unchanged, as it does with Pulumi's own language host."""
CALLS_PER_PARALLEL_STEP = 4
"""Registering a resource makes several blocking calls, each of which takes a thread."""


def run_program(request: Any, engine: str) -> int:
    """Run the program until every resource is registered, and return the exit code."""
    pulumi.runtime.settings.reset_options(
        project=request.project,
        stack=request.stack,
        root_directory=request.info.root_directory,
        parallel=request.parallel,
        engine_address=engine or None,
        monitor_address=request.monitor_address or None,
        preview=request.dryRun,
        organization=request.organization,
    )
    pulumi.runtime.set_all_config(dict(request.config), list(request.configSecretKeys))
    entry_point = request.info.entry_point
    sys.argv = [entry_point, *request.args]
    os.chdir(request.pwd)

    def run_entry_point() -> None:
        runpy.run_path(entry_point, run_name="__main__")

    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    with ThreadPoolExecutor(max(request.parallel, 1) * CALLS_PER_PARALLEL_STEP) as calls:
        loop.set_default_executor(calls)
        try:
            loop.run_until_complete(pulumi.runtime.run_in_stack(run_entry_point))
        except getattr(pulumi.runtime.settings, "_ErrorAlreadyReported", ()):
            pass  # Newer SDKs raise this after a failure that the engine has shown.
        except pulumi.RunError as error:
            pulumi.log.error(str(error))
        except Exception as error:
            text = format_program_traceback(error, request.info.root_directory)
            pulumi.log.error(f"Program failed with an unhandled exception:\n{text}")
        else:
            return 0
    return REPORTED


def format_program_traceback(error: BaseException, root: str) -> str:
    """Return the traceback, starting at the first frame in the project's folder."""
    frames = traceback.extract_tb(error.__traceback__)
    # A program that is a single file has a relative name, and a frozen module has one in angle brackets.
    files = ("" if frame.filename.startswith("<") else os.path.abspath(frame.filename) for frame in frames)
    first = next((index for index, file in enumerate(files) if file.startswith(root + os.sep)), 0)
    return "".join(traceback.format_exception(type(error), error, error.__traceback__, limit=first - len(frames)))


def wait_for_outputs_at_once() -> None:
    """Make the SDK wait for all outputs at once, or for the first failure.

    By default, it restarts its wait after each of thousands of outputs, which takes a quarter of the program's time.
    """
    vars(pulumi.runtime.stack)["asyncio"] = SimpleNamespace(**{**vars(asyncio), "wait": _wait_for_all})


async def _wait_for_all(tasks: Iterable[asyncio.Task[Any]], **_: object) -> tuple[set[Any], set[Any]]:
    return await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)


if __name__ == "__main__":
    if PLAIN_SDK not in os.environ:
        wait_for_outputs_at_once()
        # The SDK makes several blocking debug calls for each resource, which only --debug shows.
        vars(pulumi.log)["debug"] = lambda *_, **__: None
    # A failed resource leaves futures that nobody will ever await; asyncio would complain about each of them.
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)
    sys.exit(run_program(language.RunRequest.FromString(sys.stdin.buffer.read()), engine=sys.argv[1]))
