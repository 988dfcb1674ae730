"""Writes reference.npz with Hugging Face's own implementation of the built-in model.

.venv/bin/uv run --no-project --with torch --with transformers==5.27.1 python -m tests.data.real.reference
"""

from pathlib import Path

import numpy as np
import torch
from PIL import Image
from transformers import AutoModel, AutoProcessor

from app.builtin_model.vectors import TEMPLATES
from app.builtin_model.weights import REPOSITORY, REVISION

HERE = Path(__file__).parent
PHOTOS = ("cup.jpg", "cat.jpg")
PROMPTS = ("a newspaper", "a 9 volt battery", "potatoes, onions or carrots")

if __name__ == "__main__":
    model = AutoModel.from_pretrained(REPOSITORY, revision=REVISION)
    inputs = AutoProcessor.from_pretrained(REPOSITORY, revision=REVISION)(
        images=[Image.open(HERE / name) for name in PHOTOS],
        text=[template.format(prompt) for prompt in PROMPTS for template in TEMPLATES],
        padding="max_length",
        max_length=64,
        return_tensors="pt",
    )
    with torch.no_grad():
        output = model(**inputs)
    texts = torch.nn.functional.normalize(output.text_embeds.reshape(len(PROMPTS), len(TEMPLATES), -1).mean(1))
    vectors = (*output.image_embeds.numpy(), *texts.numpy())
    np.savez(HERE / "reference.npz", **dict(zip((*PHOTOS, *PROMPTS), vectors, strict=True)))
