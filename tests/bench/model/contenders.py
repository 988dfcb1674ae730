"""Runs one implementation of the image encoder: ``python -m tests.bench.model.contenders NAME THREADS SOURCE``.

It reads a photo's path from each line of stdin, and answers with a line of JSON: CPU seconds, wall seconds and vector.
The peers run in an environment of their own, so each function imports what it needs.
"""

import json
import sys
import time
from contextlib import redirect_stdout
from pathlib import Path

import numpy as np
from PIL import Image

DATA = Path(__file__).parents[2] / "data"
CALIBRATION = ("glass-bottle.jpg", "cardboard-box.jpg", "detergent-bottle.jpg", "styrofoam-box.jpg", "can.jpg")
"""NNCF calibrates on these photos. None of them is among the measured photos."""


def builtin(threads, source):
    from app.builtin_model.siglip import ImageEncoder

    return ImageEncoder(Path(source), cores=threads)


def transformers(threads, source):
    import torch

    torch.set_num_threads(threads)
    model = _torch_model(source)

    @torch.inference_mode()
    def encode(picture):
        return model(torch.from_numpy(_pixels(picture))).pooler_output[0].numpy()

    return encode


def openvino(threads, source):
    return _compiled(_openvino_model(source), threads)


def openvino_int8(threads, source):
    """Uses NNCF's post-training quantisation for transformers, which includes SmoothQuant."""
    import nncf

    samples = nncf.Dataset([_pixels(Image.open(DATA / name)) for name in CALIBRATION])
    model = _openvino_model(source)
    model = nncf.quantize(model, samples, subset_size=len(CALIBRATION), model_type=nncf.ModelType.TRANSFORMER)
    return _compiled(model, threads)


def _torch_model(source):
    from transformers import SiglipVisionConfig, SiglipVisionModel
    from transformers.utils import logging

    logging.set_verbosity_error()  # It would list all weights of the text encoder as unused.
    # The default configuration is that of base-patch16-224.
    return SiglipVisionModel.from_pretrained(source, config=SiglipVisionConfig())


def _openvino_model(source):
    import openvino as ov
    import torch

    pixels = torch.zeros(1, 3, 224, 224)
    return ov.convert_model(torch.export.export(_torch_model(source), (pixels,)), input=list(pixels.shape))


def _compiled(model, threads):
    import openvino as ov

    settings = {"PERFORMANCE_HINT": "LATENCY", "INFERENCE_NUM_THREADS": threads, "ENABLE_CPU_PINNING": False}
    compiled = ov.compile_model(model, "CPU", settings)
    return lambda picture: compiled(_pixels(picture))[1][0]


def _pixels(picture):
    square = picture.convert("RGB").resize((224, 224), Image.Resampling.BILINEAR)
    return np.ascontiguousarray((np.asarray(square, dtype=np.float32) / 127.5 - 1).transpose(2, 0, 1)[None])


def main():
    name, threads, source = sys.argv[1:]
    with redirect_stdout(sys.stderr):
        encode = {factory.__name__: factory for factory in (builtin, transformers, openvino, openvino_int8)}[name](
            int(threads), source
        )
    for line in sys.stdin:
        cpu = time.process_time()
        wall = time.perf_counter()
        vector = encode(Image.open(line.rstrip("\n")))
        measured = time.process_time() - cpu, time.perf_counter() - wall
        sys.stdout.write(json.dumps([*measured, (vector / np.linalg.norm(vector)).tolist()]) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
