"""The built-in model with its real weights. test_manual.py runs it in the application."""

import json
from io import BytesIO

import numpy as np
import pytest
from PIL import Image, ImageDraw

from app import rules
from app.builtin_model import siglip, weights
from app.builtin_model.items import PROMPTS
from app.builtin_model.recognition import Recogniser, load_prompt_vectors
from app.builtin_model.siglip import ImageEncoder
from eco2._base.paths import get_cache_root
from tests.common.clients import ROOT

pytestmark = pytest.mark.long

DATA = ROOT / "tests" / "data"


@pytest.fixture(scope="module")
def weights_file():
    pytest.importorskip("onnxruntime", reason="onnxruntime has no wheel for Python 3.15")
    return weights.ensure_weights(get_cache_root() / "weights")


@pytest.mark.parametrize(("quantised", "least"), [(False, 0.9999), (True, 0.99)])
def test_embeddings_match_transformers(weights_file, quantised, least):
    encode = ImageEncoder(weights_file, quantised=quantised)
    ours = dict(zip(PROMPTS, load_prompt_vectors(), strict=True))
    ours |= {photo.name: encode(Image.open(photo)) for photo in (DATA / "real").glob("*.jpg")}
    with np.load(DATA / "real" / "reference.npz") as reference:
        cosines = {name: ours[name] @ vector / np.linalg.norm(ours[name]) for name, vector in reference.items()}
    assert len(cosines) == 5
    assert min(cosines.values()) > least, cosines


def test_multicore_encoding_gives_same_embedding(weights_file, monkeypatch):
    encode = ImageEncoder(weights_file, cores=2)
    vectors = []
    for idle in (1, 2):
        monkeypatch.setattr(siglip, "count_idle_cores", lambda idle=idle: idle)
        vectors.append(encode(Image.open(DATA / "real" / "cup.jpg")))
    assert vectors[0] @ vectors[1] > 0.995


def test_model_recognises_drawn_items(weights_file):
    recognise = Recogniser(weights_file)
    labels = json.loads((DATA / "photos.json").read_text())
    del labels["pet-bottle.jpg"]  # The drawing is opaque, so it also resembles other plastic.
    del labels["styrofoam-box.jpg"]  # It also resembles a paper box, so the model may ask.
    assert recognise((DATA / "styrofoam-box.jpg").read_bytes()).guesses[0].item == "styrofoam-box"
    seen = {name: recognise((DATA / name).read_bytes()).rule for name in labels}
    assert seen == {name: rules.rule_name(rules.RECYCLABLE, label) for name, label in labels.items()}


def test_image_of_text_is_classified_as_unknown(weights_file):
    picture = Image.new("RGB", (800, 600), "white")
    content = BytesIO()
    ImageDraw.Draw(picture).text((400, 300), "battery", fill="black", anchor="mm", font_size=100)
    picture.save(content, "PNG")
    assert Recogniser(weights_file)(content.getvalue()).rule == rules.UNKNOWN
