"""Measures the built-in model's image encoder beside transformers on torch, and OpenVINO.

Each implementation has its own process and decodes, resizes and encodes the same photos. They take turns photo by
photo, so that a busy machine affects all alike. The peers download the whole checkpoint (1.5 GB), unless MODEL_WEIGHTS
names a folder that has it.
"""

import argparse
import json
import os
import sys
from contextlib import ExitStack
from pathlib import Path
from subprocess import PIPE, Popen

import numpy as np
from huggingface_hub import hf_hub_download

from app.builtin_model import weights
from eco2._base.paths import get_cache_root
from tests.common.clients import ROOT

PEERS_PYTHON = ROOT / ".venv-model-peers" / "bin" / "python"
CONTENDERS = {
    "builtin": "built-in (onnxruntime, int8)",
    "transformers": "transformers on torch",
    "openvino": "OpenVINO",
    "openvino_int8": "OpenVINO, int8 by NNCF",
}
REFERENCE = "transformers"
PHOTOS = ("examples/photos/pan.jpg", "examples/photos/cup.jpg", "tests/data/real/cat.jpg")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.bench.model", description=__doc__)
    add = parser.add_argument
    add("photos", nargs="*", type=Path, default=[ROOT / photo for photo in PHOTOS], help="default: three real photos")
    add("--rounds", type=int, default=5, choices=range(1, 101), metavar="N", help="passes over the photos (default: 5)")
    add("--threads", type=int, default=1, choices=range(1, 65), metavar="N", help="threads for each photo (default: 1)")
    arguments = parser.parse_args()
    if missing := [str(photo) for photo in arguments.photos if not photo.is_file()]:
        parser.error(f"no such file: {', '.join(missing)}")
    samples = {name: [] for name in CONTENDERS}
    with ExitStack() as stack:
        processes = {}
        for name in CONTENDERS:
            sys.stderr.write(f"loading {CONTENDERS[name]} ...\n")
            processes[name] = stack.enter_context(start(name, arguments.threads))
            measure(processes[name], arguments.photos[0])  # The first call allocates memory and compiles kernels.
        for photo in arguments.photos * arguments.rounds:
            for name, process in processes.items():
                samples[name].append(measure(process, photo))
    sys.stdout.writelines(line + "\n" for line in table(samples))


def start(name, threads):
    if name == "builtin":
        python = sys.executable
        source = weights.ensure_weights(get_cache_root() / "weights")
    else:
        python = PEERS_PYTHON
        source = checkpoint_folder()
    command = [python, "-m", "tests.bench.model.contenders", name, str(threads), source]
    environment = {**os.environ, "OPENBLAS_NUM_THREADS": "1"}
    return Popen(command, cwd=ROOT, env=environment, stdin=PIPE, stdout=PIPE, text=True)


def checkpoint_folder():
    if folder := os.environ.get("MODEL_WEIGHTS"):
        return Path(folder).expanduser().resolve()
    return Path(hf_hub_download(weights.REPOSITORY, weights.CHECKPOINT, revision=weights.REVISION)).parent


def measure(process, photo):
    process.stdin.write(f"{photo.resolve()}\n")
    process.stdin.flush()
    return json.loads(process.stdout.readline() or sys.exit(f"error: {process.args[3]} failed; its error is above"))


def table(samples):
    reference = np.array([vector for *_, vector in samples[REFERENCE]])
    yield f"| implementation | CPU s, median (range) | wall s, median | lowest cosine with {REFERENCE} |"
    yield "|---|---|---|---|"
    for name, rows in samples.items():
        cpu, wall, vectors = map(np.array, zip(*rows, strict=True))
        times = f"{np.median(cpu):.2f} ({cpu.min():.2f} to {cpu.max():.2f}) | {np.median(wall):.2f}"
        yield f"| {CONTENDERS[name]} | {times} | {(vectors * reference).sum(axis=1).min():.3f} |"


if __name__ == "__main__":
    main()
