"""Identifies the item in a photo by comparing the photo's vector with the vectors of the prompts."""

from collections import defaultdict
from dataclasses import dataclass
from io import BytesIO
from pathlib import Path
from statistics import fmean

import numpy as np
from PIL import Image
from prometheus_client import Histogram

from app import rules
from app.builtin_model.items import CANDIDATES, ITEM_PROMPTS, NO_WASTE_PROMPTS, PROMPTS, TEXT_PROMPT, THING_PROMPTS
from app.builtin_model.siglip import ImageEncoder, Vectors
from app.photos.pool import DecoderPool
from app.rules.advice import Guess
from app.runtime.caching import cache

VECTORS_FILE = Path(__file__).with_name("vectors.npz")

_SCALE = 112.67
"""The factor that converts cosines to logits: e to the power of the checkpoint's ``logit_scale``."""
_PRIORS = {"high": 1.0, "normal": 0.06, "low": 0.01}
"""The weight of a prompt, by its item's ``prior``. Without it, hundreds of household goods outvote everyday waste."""
_OTHER_PRIOR = 0.4
"""The weight of a prompt that describes no item."""
_WEIGHTS = np.array(
    [_PRIORS[ITEM_PROMPTS[candidate].prior] if candidate in ITEM_PROMPTS else _OTHER_PRIOR for candidate in CANDIDATES]
)
_SURE_OF_RULE = 0.65
"""The minimum probability for naming a category. Below it, the guesses need different bins, so the scan asks."""
_SURE_OF_ITEM = 0.55
_MIN_NO_WASTE_CONFIDENCE = 0.8
"""This threshold is higher, so that a toy animal or an item in a hand gets guesses instead of "no waste"."""
_GUESSES = 6
_TEXT_MARGIN = 0.02
"""A picture is typed text if its cosine with ``TEXT_PROMPT`` exceeds that with ``THING_PROMPTS`` by this much."""

_SECONDS = Histogram("builtin_model_photo_seconds", "Time to decode and recognise a photo, without its wait.")


@dataclass(frozen=True)
class Recognition:
    """``rule`` and ``item`` are None where the model is not sure of them."""

    rule: str | None = None
    """The rule's name, or ``rules.UNKNOWN`` if the photo shows no waste."""
    item: str | None = None
    """The item's id."""
    guesses: tuple[Guess, ...] = ()
    """The most probable items, best first."""


class Recogniser:
    def __init__(self, weights: Path, cores: int = 1) -> None:
        load_prompt_vectors()  # Fail at startup if they are outdated, instead of on each scan.
        self._encode = ImageEncoder(weights, cores=cores)
        self.decoders = DecoderPool()

    def __call__(self, photo: bytes) -> Recognition:
        """Raises the API's ``Problem`` for a file that the API would refuse, or ``DecoderUnavailable``."""
        with _SECONDS.time():
            jpeg = self.decoders.prepare(BytesIO(photo))
            return classify_vector(self._encode(Image.open(BytesIO(jpeg), formats=["JPEG"])))


def classify_vector(vector: Vectors) -> Recognition:
    cosines = dict(zip(PROMPTS, (load_prompt_vectors() @ vector).tolist(), strict=True))
    if cosines[TEXT_PROMPT] - fmean(cosines[prompt] for prompt in THING_PROMPTS) > _TEXT_MARGIN:
        return Recognition(rules.UNKNOWN)
    logits = np.array([cosines[prompt] for prompt in CANDIDATES]) * _SCALE
    odds = np.exp(logits - logits.max()) * _WEIGHTS
    probabilities = dict(zip(CANDIDATES, (odds / odds.sum()).tolist(), strict=True))
    item_probabilities: dict[str, float] = defaultdict(float)
    rule_probabilities: dict[str, float] = defaultdict(float)
    for prompt, item in ITEM_PROMPTS.items():
        item_probabilities[item.id] += probabilities[prompt]
        rule_probabilities[item.rule] += probabilities[prompt]
    best = sorted(item_probabilities, key=item_probabilities.__getitem__, reverse=True)[:_GUESSES]
    guesses = tuple(Guess(item=item, probability=round(item_probabilities[item], 3)) for item in best)
    if sum(probabilities[prompt] for prompt in NO_WASTE_PROMPTS) >= _MIN_NO_WASTE_CONFIDENCE:
        return Recognition(rules.UNKNOWN, None, guesses)
    rule = _find_confident_choice(rule_probabilities, _SURE_OF_RULE)
    return Recognition(rule, _find_confident_choice(item_probabilities, _SURE_OF_ITEM) if rule else None, guesses)


def _find_confident_choice(probabilities: dict[str, float], threshold: float) -> str | None:
    return next((key for key, probability in probabilities.items() if probability >= threshold), None)


@cache
def load_prompt_vectors() -> Vectors:
    """Returns one row for each of ``PROMPTS``. Raises ``ValueError`` if the stored vectors are outdated."""
    with np.load(VECTORS_FILE) as stored:
        if list(stored["prompts"]) != list(PROMPTS):
            raise ValueError("the prompts in app/rules/items or items.py have changed: run `make vectors`")
        return np.asarray(stored["vectors"], dtype=np.float32)
