"""Runs a real Ollama with a very small vision model, which shows that the protocol works but is too weak for advice."""

import os
import platform
import shutil
import signal
import subprocess
from pathlib import Path

import httpx
import pytest
from huggingface_hub import hf_hub_download

from eco2._base.cache import Cache, content_hash
from eco2._base.paths import get_cache_root
from eco2._base.processes import run, terminate_process
from lab.builder.conda import Package, ensure_installed
from lab.builder.python_environments import ensure_environment
from tests.common.clients import wait_for

VISION_MODEL = "smolvlm"
TEXT_MODEL = "smolvlm-text"
"""The same model without its image encoder."""

_REPOSITORY = "HuggingFaceTB/SmolVLM-256M-Instruct"
_SOURCE_FILES = ("config.json", "tokenizer.json", "tokenizer_config.json", "model.safetensors")
_CONVERTER = Path(__file__).with_name("convert.py")
_TEMPLATE = (
    "<|im_start|>{{ with .System }}System: {{ . }}<end_of_utterance>\n{{ end }}"
    "User: {{ .Prompt }}<end_of_utterance>\nAssistant:"
)
_PACKAGES = (
    Package(
        file="linux-64/ollama-0.24.0-cpu_hacd46da_0.conda",
        sha256="e392b5db5354c3e8870faf8585141b164b55049af3cbd5cc3bbfe4c30bac35a9",
    ),
    Package(
        file="linux-64/libgcc-16.2.0-ha9f2e26_7.conda",
        sha256="e031634c3a928f9594eba868bc46ef5230d6571a364a0c63215b06c4563bfcea",
    ),
    Package(
        file="linux-64/libstdcxx-16.2.0-h934c35e_7.conda",
        sha256="fa7018298629fc429971fffd6ecba3d27a7b02e4e890d6a93ea01ffebe8cb745",
    ),
)


class Ollama:
    """One server, whose models, keys and log are in ``folder``. It pulls no models."""

    def __init__(self, folder: Path, port: int) -> None:
        self.port = port
        self._folder = folder
        self._program = _find_program()
        self._environment = os.environ | {
            "HOME": str(folder),
            "OLLAMA_MODELS": str(folder / "models"),
            "OLLAMA_HOST": f"127.0.0.1:{port}",
            "OLLAMA_NO_CLOUD": "1",
        }
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, **variables: str) -> None:
        """Runs `ollama serve` until it answers. It listens on the loopback address, unless ``variables`` differ."""
        environment = self._environment | variables
        with (self._folder / "ollama.log").open("ab") as log:
            self._process = subprocess.Popen(
                [self._program, "serve"], env=environment, stdout=log, stderr=log, start_new_session=True
            )
        url = f"http://{environment['OLLAMA_HOST']}"
        wait_for("Ollama to answer", lambda: httpx.get(url, trust_env=False).is_success)

    def stop(self) -> None:
        if self._process is not None:
            terminate_process(self._process)
            self._process = None

    def kill_runner(self) -> None:
        """Kills the server's child processes, which run its models."""
        assert self._process is not None
        for child in run(["pgrep", "-P", str(self._process.pid)]).split():
            os.kill(int(child), signal.SIGKILL)

    def create_models(self) -> None:
        """Imports both models into the server, which must listen on the loopback address."""
        weights = _convert_model()
        for name, files in ((VISION_MODEL, ("model", "mmproj")), (TEXT_MODEL, ("model",))):
            modelfile = self._folder / "Modelfile"
            sources = "".join(f"FROM {weights / file}.gguf\n" for file in files)
            # On a busy machine, several threads would mostly spin while they wait for each other.
            modelfile.write_text(f'{sources}TEMPLATE """{_TEMPLATE}"""\nPARAMETER num_thread 1\n')
            run([self._program, "create", name, "--file", modelfile], environment=self._environment)


def _find_program() -> Path:
    if installed := shutil.which("ollama"):
        return Path(installed)
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        pytest.skip("install Ollama: the pinned build is only for Linux on x86-64")
    return ensure_installed(Cache(get_cache_root()), *_PACKAGES) / "bin" / "ollama"


def _convert_model() -> Path:
    """Returns the cached folder with model.gguf and mmproj.gguf. The first call downloads 0.5 GB."""
    cache = Cache(get_cache_root())

    def convert(target: Path) -> None:
        python = ensure_environment(cache, "gguf", _CONVERTER.with_name("requirements.lock"))
        [source] = {Path(hf_hub_download(_REPOSITORY, file)).parent for file in _SOURCE_FILES}
        run([python, "-I", _CONVERTER, source, target], timeout_seconds=900)

    return cache.ensure("smolvlm", content_hash(_REPOSITORY, _CONVERTER), convert)
