"""The language host: installs and runs Python programs and policy packs for the engine.

The official host is a Go program that comes with the Pulumi CLI as a download. This one chooses a project's
environment by the same rules (``toolchains``). It tells a policy pack nothing about its stack's configuration, and
ignores the runtime option ``typechecker``.
"""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from importlib import metadata
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import grpc
from google.protobuf import empty_pb2
from pulumi.runtime.proto import language_pb2 as language
from pulumi.runtime.proto import language_pb2_grpc, plugin_pb2

from eco2._base.errors import CliError
from lab.pulumi import plugin, program, toolchains

THREADS = 16
CHUNK_BYTES = 65536
_WITHOUT_PLUGIN = ("pulumi-policy", "pulumi-esc-sdk")


class LanguageHost(language_pb2_grpc.LanguageRuntimeServicer):
    """Serves one engine process, at the address ``engine``."""

    def __init__(self, engine: str) -> None:
        self._engine = engine
        self._answers: SimpleQueue[Any] = SimpleQueue()
        """The answers to ``Run``."""

    def GetPluginInfo(self, request: Any, context: grpc.ServicerContext) -> Any:
        return plugin_pb2.PluginInfo()

    def About(self, request: Any, context: grpc.ServicerContext) -> Any:
        with _open_toolchain(request.info, context) as toolchain:
            executable, version = toolchain.evaluate_expression("sys.executable, sys.version.split()[0]")
            return language.AboutResponse(executable=executable, version=version)

    def GetRequiredPackages(self, request: Any, context: grpc.ServicerContext) -> Any:
        """Ask for the plugin of every installed SDK, even if the program does not use it."""
        with _open_toolchain(request.info, context) as toolchain:
            toolchain.ensure_environment()
            return language.GetRequiredPackagesResponse(
                packages=filter(None, map(_find_required_plugin, toolchain.list_packages()))
            )

    def GetProgramDependencies(self, request: Any, context: grpc.ServicerContext) -> Any:
        with _open_toolchain(request.info, context) as toolchain:
            installed = sorted((package.name, package.version) for package in toolchain.list_packages())
        return language.GetProgramDependenciesResponse(
            dependencies=[language.DependencyInfo(name=name, version=version) for name, version in installed]
        )

    def InstallDependencies(self, request: Any, context: grpc.ServicerContext) -> Iterator[Any]:
        with _open_toolchain(request.info, context, is_plugin=request.is_plugin) as toolchain:
            for output in toolchain.install_requirements():
                yield language.InstallDependenciesResponse(stdout=output.encode())

    def Run(self, request: Any, context: grpc.ServicerContext) -> Any:
        """Run a program, whose output goes to this process's."""
        variables = os.environ | {
            "PULUMI_CONFIG": json.dumps(dict(request.config)),
            "PULUMI_CONFIG_SECRET_KEYS": json.dumps(list(request.configSecretKeys)),
        }
        with _open_toolchain(request.info, context) as toolchain:
            child = toolchain.start(
                plugin.__file__, program.__file__, self._engine, variables=variables, stdin=subprocess.PIPE
            )
        threading.Thread(target=lambda: self._answers.put(_wait_for_result(child, request)), daemon=True).start()
        try:
            return self._answers.get()
        finally:
            child.kill()

    def Cancel(self, request: Any, context: grpc.ServicerContext) -> Any:
        """End the program. The engine ends this process next."""
        self._answers.put(language.RunResponse(bail=True))
        return empty_pb2.Empty()

    def RunPlugin(self, request: Any, context: grpc.ServicerContext) -> Iterator[Any]:
        """Run a policy pack until the engine cancels this call.

        The pack prints its port on the first line of stdout.
        """
        with _open_toolchain(request.info, context, is_plugin=True) as toolchain:
            pack = toolchain.start(
                *(plugin.__file__, "pulumi.policy", *request.args, request.info.program_directory),
                variables=dict(entry.split("=", 1) for entry in request.env),
                stdout=subprocess.PIPE,
            )
        with pack:
            assert pack.stdout is not None
            context.add_callback(pack.terminate)
            while chunk := os.read(pack.stdout.fileno(), CHUNK_BYTES):
                yield language.RunPluginResponse(stdout=chunk)
        yield language.RunPluginResponse(exitcode=pack.returncode)


@contextmanager
def _open_toolchain(
    info: Any, context: grpc.ServicerContext, *, is_plugin: bool = False
) -> Iterator[toolchains.Toolchain]:
    """Yield the project's toolchain, and report its errors to the engine."""
    try:
        folders = Path(info.root_directory), Path(info.program_directory)
        yield toolchains.resolve_toolchain(*folders, dict(info.options.items()), is_plugin=is_plugin)
    except (CliError, OSError) as error:
        context.abort(grpc.StatusCode.UNKNOWN, str(error))


def _wait_for_result(child: subprocess.Popen[bytes], request: Any) -> Any:
    child.communicate(request.SerializeToString())
    if child.returncode in (0, program.REPORTED):
        return language.RunResponse(bail=child.returncode == program.REPORTED)
    return language.RunResponse(error=f"the program exited with code {child.returncode}")


def _find_required_plugin(package: metadata.Distribution) -> Any:
    """Return the resource plugin that an installed package needs, or None."""
    name = package.name.lower().replace("_", "-")
    file = Path(str(package.locate_file(f"{name.replace('-', '_')}/pulumi-plugin.json")))
    declared: dict[str, Any] = {"resource": name.startswith("pulumi-")}
    if file.is_file():
        declared = json.loads(file.read_text())
    if name in _WITHOUT_PLUGIN or not declared.get("resource"):
        return None
    return plugin_pb2.PackageDependency(
        kind="resource",
        name=declared.get("name") or name.removeprefix("pulumi-"),
        version="v" + (declared.get("version") or package.version).removeprefix("v"),
        server=declared.get("server", ""),
    )


def main() -> None:
    """Serve the engine, whose address is the last argument, until it ends this process."""
    plugin.exit_with_engine()
    server = grpc.server(ThreadPoolExecutor(THREADS))
    language_pb2_grpc.add_LanguageRuntimeServicer_to_server(LanguageHost(sys.argv[-1]), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)  # noqa: T201 - the protocol's handshake
    server.wait_for_termination()
