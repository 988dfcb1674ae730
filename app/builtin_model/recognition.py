"""Which item a photo shows: the one whose prompts have the vectors that are nearest to the photo's."""

from collections import defaultdict
from dataclasses import dataclass
from functools import cache
from io import BytesIO
from pathlib import Path

import numpy as np
from PIL import Image
from prometheus_client import Histogram

from app import rules
from app.builtin_model.items import PROMPTS, Item
from app.builtin_model.siglip import ImageEncoder, Vectors
from app.photos.pictures import prepare

VECTORS_FILE = Path(__file__).with_name("vectors.npz")

_SCALE = 112.67
"""What turns cosines into logits: e to the power of the checkpoint's ``logit_scale``."""
_RARE_PRIOR = 0.2
_SURE = 0.55
"""The probability from which a category, or an item, is named. A higher one gives fewer answers, and better ones."""

_SECONDS = Histogram("builtin_model_photo_seconds", "Time to decode and recognise a photo, without its wait.")


@dataclass(frozen=True)
class Recognition:
    """Each is None where the model is not sure of it."""

    rule: str | None = None
    """``rules.UNKNOWN`` for what is no waste."""
    item: str | None = None


class Recogniser:
    def __init__(self, weights: Path) -> None:
        prompt_vectors()  # Outdated ones stop the start, and not each scan.
        self._encode = ImageEncoder(weights)

    def __call__(self, photo: bytes) -> Recognition:
        """Raises the API's ``Problem`` for a file that the API would refuse."""
        with _SECONDS.time():
            return nearest(self._encode(Image.open(BytesIO(prepare(BytesIO(photo))))))


def nearest(vector: Vectors) -> Recognition:
    logits = prompt_vectors() @ vector * _SCALE
    odds = np.exp(logits - logits.max()) * [_RARE_PRIOR if item.rare else 1 for item in PROMPTS.values()]
    of_rule: dict[str, float] = defaultdict(float)
    of_item: dict[Item, float] = defaultdict(float)
    for item, probability in zip(PROMPTS.values(), odds / odds.sum(), strict=True):
        of_rule[item.rule] += probability
        of_item[item] += probability
    # At most one has more than half.
    rule = next((one for one in of_rule if of_rule[one] >= _SURE), None)
    name = next((one.name for one in of_item if of_item[one] >= _SURE), None)
    return Recognition(rule, None if rule == rules.UNKNOWN else name)


@cache
def prompt_vectors() -> Vectors:
    """A row for each of ``PROMPTS``. Raises ``ValueError``."""
    with np.load(VECTORS_FILE) as stored:
        if list(stored["prompts"]) != list(PROMPTS):
            raise ValueError("the prompts of items.toml have changed: run `make vectors`")
        return np.asarray(stored["vectors"], dtype=np.float32)
