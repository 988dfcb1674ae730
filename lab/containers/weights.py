"""Brings the built-in model's weights into this machine's cache, by a container of the model's image."""

import re
import ssl
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from lab.errors import LabError
from lab.layout import cache_root

_CHECKPOINT = "model.safetensors"
_PASSED_ON = re.compile(r"HF_(ENDPOINT|TOKEN|HUB_\w+)|(?i:(https?|no)_proxy)")


def fetch(engine: str, image: str, variables: Mapping[str, str], folder: Path) -> str:
    """The mount that gives a container the weights. MODEL_WEIGHTS may be relative to ``folder``.

    The download goes by this machine's network, proxy and certificate authorities. Where it fails, the container says
    why and the command ends.
    """
    cache = cache_root() / "weights"
    cache.mkdir(parents=True, exist_ok=True)
    cache.chmod(0o755)
    # Root alone can write there with every engine, rootless or not.
    options = ["--rm", "--network=host", "--user=0:0", "--cap-drop=ALL", "--cap-add=DAC_OVERRIDE"]
    options += [f"--volume={cache}:/weights:z"]
    options += [f"--env={name}" for name in variables if _PASSED_ON.fullmatch(name)]
    command = ["python", "-m", "app.builtin_model.weights", "/weights"]
    if named := variables.get("MODEL_WEIGHTS"):
        options.append(f"--volume={_checkpoint(folder / Path(named).expanduser())}:/{_CHECKPOINT}:ro,z")
        command.append(f"/{_CHECKPOINT}")
    # A copy, since Docker Desktop mounts nothing of the system's folders.
    with tempfile.NamedTemporaryFile(dir=cache, suffix=".pem") as file:
        if authorities := ssl.get_default_verify_paths().cafile:
            copy = Path(file.name)
            copy.write_bytes(Path(authorities).read_bytes())
            options.append(f"--env=SSL_CERT_FILE=/weights/{copy.name}")
        if code := subprocess.run([engine, "run", *options, image, *command], env=variables, check=False).returncode:
            raise SystemExit(code)
    return f"{cache}:/weights:ro,z"


def _checkpoint(named: Path) -> Path:
    """Without links, of which Hugging Face's own cache is made. Raises ``LabError``."""
    file = named if named.is_file() else named / _CHECKPOINT
    if not file.is_file():
        raise LabError(f"MODEL_WEIGHTS: there is no {file}. Name the folder that has it, or none to download it")
    return file.resolve()
