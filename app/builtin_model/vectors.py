"""Writes vectors.npz, a vector for each prompt of items.toml, so that the service needs no text encoder.

It downloads the whole checkpoint (1.5 GB) into Hugging Face's cache, unless MODEL_WEIGHTS names a folder that has it.
"""

import argparse
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
from huggingface_hub import hf_hub_download
from sentencepiece import SentencePieceProcessor
from tqdm import tqdm

from app.builtin_model.items import PROMPTS
from app.builtin_model.recognition import VECTORS_FILE
from app.builtin_model.siglip import TextEncoder, Vectors, normalised
from app.builtin_model.weights import CHECKPOINT, REPOSITORY, REVISION

TEMPLATES = (
    "{}",
    "a photo of {}.",
    "a close-up photo of {}, used and thrown away.",
    "a low quality photo of {} lying on the floor.",
)
"""A prompt's vector is the mean over these, so that it depends less on how the photo was taken."""


def main() -> None:
    argparse.ArgumentParser(prog="python -m app.builtin_model.vectors", description=__doc__).parse_args()
    tokenizer = SentencePieceProcessor(model_file=str(_file("tokenizer.model")))
    encode = TextEncoder(_file(CHECKPOINT))

    def vector(prompt: str) -> Vectors:
        # The model was trained on texts in small letters.
        texts = (template.format(prompt).lower() for template in TEMPLATES)
        return normalised(np.mean([encode(tokenizer.encode(text)) for text in texts], axis=0))

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        vectors = list(tqdm(pool.map(vector, PROMPTS), total=len(PROMPTS), unit="prompt"))
    np.savez_compressed(VECTORS_FILE, prompts=list(PROMPTS), vectors=np.array(vectors, dtype=np.float16))


def _file(name: str) -> Path:
    folder = os.environ.get("MODEL_WEIGHTS")
    return Path(folder, name).expanduser() if folder else Path(hf_hub_download(REPOSITORY, name, revision=REVISION))


if __name__ == "__main__":
    main()
