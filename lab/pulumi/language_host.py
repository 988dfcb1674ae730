"""The language host: runs Python programs and policy packs for the engine.

The official host is a Go program that comes with the Pulumi CLI as a download. This one runs everything on its own
interpreter, and tells a policy pack nothing of its stack's configuration.
"""

import asyncio
import logging
import os
import runpy
import subprocess
import sys
import threading
import traceback
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata
from queue import SimpleQueue
from types import SimpleNamespace
from typing import Any

import grpc
import pulumi
import pulumi.runtime.settings
import pulumi.runtime.stack
from google.protobuf import empty_pb2
from pulumi.runtime.proto import language_pb2 as language
from pulumi.runtime.proto import language_pb2_grpc, plugin_pb2

from lab.pulumi.plugin import end_with_engine

THREADS = 16
CALLS_PER_PARALLEL_STEP = 4
"""Registering a resource makes several blocking calls, each of which takes a thread."""
CHUNK_BYTES = 65536


class LanguageHost(language_pb2_grpc.LanguageRuntimeServicer):
    """One per engine process, which lies at the address ``engine``."""

    def __init__(self, engine: str) -> None:
        self._engine = engine
        self._answers: SimpleQueue[Any] = SimpleQueue()
        """Of ``Run``."""

    def GetPluginInfo(self, request: Any, context: grpc.ServicerContext) -> Any:
        return plugin_pb2.PluginInfo()

    def About(self, request: Any, context: grpc.ServicerContext) -> Any:
        return language.AboutResponse(executable=sys.executable, version=sys.version.split()[0])

    def GetRequiredPackages(self, request: Any, context: grpc.ServicerContext) -> Any:
        # None: the engine then looks for a plugin when it is first needed, and tries to download none for an SDK which
        # is installed but not used.
        return language.GetRequiredPackagesResponse()

    def GetProgramDependencies(self, request: Any, context: grpc.ServicerContext) -> Any:
        installed = sorted((one.name, one.version) for one in metadata.distributions())
        return language.GetProgramDependenciesResponse(
            dependencies=[language.DependencyInfo(name=name, version=version) for name, version in installed]
        )

    def InstallDependencies(self, request: Any, context: grpc.ServicerContext) -> Iterator[Any]:
        context.abort(grpc.StatusCode.UNIMPLEMENTED, "this language host installs nothing: use pip with the lock file")
        return iter(())

    def Run(self, request: Any, context: grpc.ServicerContext) -> Any:
        threading.Thread(target=lambda: self._answers.put(self._run(request)), daemon=True).start()
        return self._answers.get()

    def Cancel(self, request: Any, context: grpc.ServicerContext) -> Any:
        """Wait for no program any longer. The engine ends this process next, and the program with it."""
        self._answers.put(language.RunResponse(bail=True))
        return empty_pb2.Empty()

    def _run(self, request: Any) -> Any:
        """Run a program, whose output is this process's, until every resource is registered."""
        pulumi.runtime.settings.reset_options(
            project=request.project,
            stack=request.stack,
            root_directory=request.info.root_directory,
            parallel=request.parallel,
            engine_address=self._engine,
            monitor_address=request.monitor_address,
            preview=request.dryRun,
            organization=request.organization,
        )
        pulumi.runtime.set_all_config(dict(request.config), list(request.configSecretKeys))
        entry_point = os.path.join(request.info.program_directory, request.info.entry_point)
        sys.argv = [entry_point, *request.args]
        os.chdir(request.pwd)

        def program() -> None:
            runpy.run_path(entry_point, run_name="__main__")

        loop = asyncio.new_event_loop()
        with ThreadPoolExecutor(max(request.parallel, 1) * CALLS_PER_PARALLEL_STEP) as calls:
            loop.set_default_executor(calls)
            try:
                loop.run_until_complete(pulumi.runtime.run_in_stack(program))
            except pulumi.RunError as error:
                pulumi.log.error(str(error))
            except (Exception, SystemExit) as error:
                text = program_traceback(error, request.info.root_directory)
                pulumi.log.error(f"Program failed with an unhandled exception:\n{text}")
            else:
                return language.RunResponse()
        # The user has been told why.
        return language.RunResponse(bail=True)

    def RunPlugin(self, request: Any, context: grpc.ServicerContext) -> Iterator[Any]:
        """Run a policy pack until the engine drops this call. The pack's first line on stdout says its port."""
        module = [sys.executable, "-u", "-m", "lab.pulumi.policy_pack"]
        environment = dict(entry.split("=", 1) for entry in request.env)
        with subprocess.Popen(
            [*module, *request.args, request.info.program_directory],
            env=environment,
            cwd=request.info.program_directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
        ) as pack:
            assert pack.stdout is not None
            context.add_callback(pack.terminate)
            while chunk := os.read(pack.stdout.fileno(), CHUNK_BYTES):
                yield language.RunPluginResponse(stdout=chunk)
        yield language.RunPluginResponse(exitcode=pack.returncode)


def program_traceback(error: BaseException, root: str) -> str:
    """The traceback from the first frame in the project's folder on: what lies above is how we got there."""
    frames = traceback.extract_tb(error.__traceback__)
    first = next((i for i, frame in enumerate(frames) if frame.filename.startswith(root + os.sep)), 0)
    return "".join(traceback.format_exception(type(error), error, error.__traceback__, limit=first - len(frames)))


def wait_for_outputs_at_once() -> None:
    """The SDK waits until the first of the program's outputs is there, and then begins anew with the thousands left.

    That is a quarter of all that the program does. Waiting until all are there, or one has failed, comes to the same.
    """
    vars(pulumi.runtime.stack)["asyncio"] = SimpleNamespace(**{**vars(asyncio), "wait": _wait_for_all})


async def _wait_for_all(tasks: Iterable[asyncio.Task[Any]], **_: object) -> tuple[set[Any], set[Any]]:
    return await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)


def main() -> None:
    """Serve the engine, whose address is the last argument, until it ends this process."""
    end_with_engine()
    wait_for_outputs_at_once()
    # The SDK tells the engine of several steps of each resource, by calls that it waits for and only --debug shows.
    vars(pulumi.log)["debug"] = lambda *_, **__: None
    # A failed resource leaves futures that nobody will ever await; asyncio would complain about each of them.
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)
    server = grpc.server(ThreadPoolExecutor(THREADS))
    language_pb2_grpc.add_LanguageRuntimeServicer_to_server(LanguageHost(sys.argv[-1]), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)  # noqa: T201 - the protocol's handshake
    server.wait_for_termination()
