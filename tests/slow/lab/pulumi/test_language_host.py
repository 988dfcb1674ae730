"""Tests the language host from the engine's side, and how it runs a program."""

import asyncio
import inspect
import os
import subprocess
import sys
from importlib.metadata import version
from types import ModuleType

import grpc
import pulumi.runtime.stack
import pytest
from google.protobuf import empty_pb2
from pulumi.runtime.proto import language_pb2 as language
from pulumi.runtime.proto import language_pb2_grpc

from eco2._base.paths import Checkout
from lab.pulumi.program import format_program_traceback, wait_for_outputs_at_once


@pytest.fixture(scope="module")
def host():
    command = [
        sys.executable,
        Checkout.locate_current().lab / "pulumi" / "bin" / "pulumi-language-python",
        "127.0.0.1:1",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        port = process.stdout.readline().strip()
        with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
            yield language_pb2_grpc.LanguageRuntimeStub(channel)
        process.terminate()


def project(folder, virtualenv=sys.prefix):
    info = language.ProgramInfo(root_directory=str(folder), program_directory=str(folder), entry_point=".")
    info.options.update({"toolchain": "pip", "virtualenv": virtualenv})
    return info


def test_host_lists_installed_packages(host, tmp_path):
    response = host.GetProgramDependencies(language.GetProgramDependenciesRequest(info=project(tmp_path)))
    assert "pulumi" in [dependency.name for dependency in response.dependencies]


def test_host_requires_plugin_for_each_sdk(host, tmp_path):
    response = host.GetRequiredPackages(language.GetRequiredPackagesRequest(info=project(tmp_path)))
    expected = {name: f"v{version(f'pulumi-{name}')}" for name in ("aws", "kubernetes")}
    assert {package.name: package.version for package in response.packages} == expected


def test_program_does_not_run_without_its_environment(host, tmp_path):
    with pytest.raises(grpc.RpcError, match="missing is not a virtual environment"):
        host.Run(language.RunRequest(info=project(tmp_path, "missing")))


def test_policy_pack_output_and_exit_code_are_forwarded(host, tmp_path):
    (tmp_path / "__main__.py").write_text("print(7)\nraise SystemExit(3)\n")
    info = project(tmp_path)
    environment = [f"{name}={value}" for name, value in os.environ.items()]
    request = language.RunPluginRequest(kind="analyzer", info=info, args=["127.0.0.1:1"], env=environment)
    answers = list(host.RunPlugin(request))
    assert b"".join(response.stdout for response in answers) == b"7\n"
    assert answers[-1].exitcode == 3


def test_interrupted_program_is_not_awaited(host, tmp_path):
    (tmp_path / "__main__.py").write_text("import time\ntime.sleep(60)\n")
    info = project(tmp_path)
    host.Cancel(empty_pb2.Empty())
    response = host.Run(language.RunRequest(info=info, pwd=str(tmp_path), monitor_address="127.0.0.1:1"), timeout=30)
    assert response.bail, "the failed program did not abort the update"


def test_traceback_begins_in_the_users_project(tmp_path):
    code = compile("def boom():\n    raise ValueError('broken')", str(tmp_path / "main.py"), "exec")
    scope: dict = {}
    exec(code, scope)
    with pytest.raises(ValueError, match="broken") as caught:
        scope["boom"]()
    shown = format_program_traceback(caught.value, str(tmp_path))
    assert "main.py" in shown
    assert "test_language_host" not in shown, "the traceback has frames outside the program"


@pytest.fixture
def sdk(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Returns the SDK module that waits for outputs, with the host's patch applied."""
    monkeypatch.setattr(pulumi.runtime.stack, "asyncio", asyncio)
    wait_for_outputs_at_once()
    return pulumi.runtime.stack


def test_sdk_still_uses_patched_asyncio_wait(sdk: ModuleType) -> None:
    assert "asyncio.wait(" in inspect.getsource(sdk.wait_for_rpcs), "the SDK no longer has the patched call"


def test_output_wait_ends_on_completion_or_first_error(sdk: ModuleType) -> None:
    async def waited(*outputs: object) -> tuple[int, int]:
        tasks = [asyncio.ensure_future(output) for output in outputs]
        done, left = await sdk.asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in left:
            task.cancel()
        return len(done), len(left)

    async def fails() -> None:
        raise ValueError

    assert asyncio.run(waited(asyncio.sleep(0), asyncio.sleep(0.01))) == (2, 0)
    assert asyncio.run(waited(fails(), asyncio.sleep(60))) == (1, 1)
