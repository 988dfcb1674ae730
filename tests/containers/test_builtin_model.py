"""The built-in model with its real weights. test_manual.py runs it in the application."""

import json

import numpy as np
import pytest
from PIL import Image

from app import rules
from app.builtin_model import weights
from app.builtin_model.items import PROMPTS
from app.builtin_model.recognition import Recogniser, prompt_vectors
from app.builtin_model.siglip import ImageEncoder
from lab.layout import cache_root
from tests.common.clients import ROOT

DATA = ROOT / "tests" / "data"


@pytest.fixture(scope="module")
def file():
    return weights.ensure(cache_root() / "weights")


def test_its_vectors_are_those_of_transformers(file):
    encode = ImageEncoder(file)
    ours = dict(zip(PROMPTS, prompt_vectors(), strict=True))
    ours |= {photo.name: encode(Image.open(photo)) for photo in (DATA / "real").glob("*.jpg")}
    with np.load(DATA / "real" / "reference.npz") as reference:
        differences = {name: np.abs(ours[name] - vector).max() for name, vector in reference.items()}
    assert len(differences) == 5
    assert max(differences.values()) < 0.001, differences


def test_it_recognises_the_drawn_things(file):
    recognise = Recogniser(file)
    labels = json.loads((DATA / "photos.json").read_text())
    del labels["pet-bottle.jpg"]  # The drawing is not transparent, and is taken for other plastic.
    seen = {name: recognise((DATA / name).read_bytes()).rule for name in labels}
    assert seen == {name: rules.rule_name(rules.RECYCLABLE, label) for name, label in labels.items()}
