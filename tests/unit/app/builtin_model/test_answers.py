import sys
from functools import cache

import numpy as np
import pytest

from app import rules
from app.builtin_model import answers, recognition, vectors
from app.builtin_model.items import ITEM_PROMPTS, NO_WASTE_PROMPTS, PROMPTS, TEXT_PROMPT
from app.builtin_model.recognition import Recognition, classify_vector, load_prompt_vectors
from app.domain.languages import LANGUAGES
from app.rules.catalogue import ITEMS, RULES
from app.steps.forms import DisposalAnswer, WasteClassification

METAL = "재활용폐기물_금속류"
VISIBLE = {item.id: item for item in ITEMS.values() if item.prior != "never"}


def disposal_answer(rule, item=None, **others):
    seen = answers.build_classification_answer(Recognition(rule, item))
    assert WasteClassification(**seen).model_dump() == seen
    return answers.build_disposal_answer(answers.Question(classification=seen, **others))


@cache
def recognised(prompt):
    return classify_vector(load_prompt_vectors()[PROMPTS.index(prompt)])


@pytest.fixture
def classify_between(monkeypatch):
    """Returns a function that classifies a photo equally close to the given prompts and far from all others."""
    monkeypatch.setattr(recognition, "load_prompt_vectors", lambda: np.eye(len(PROMPTS), dtype=np.float32))
    return lambda *prompts: classify_vector(
        np.array([0.2 * (prompt in prompts) for prompt in PROMPTS], dtype=np.float32)
    )


def test_every_item_can_be_recognised():
    assert VISIBLE.keys() - {recognised(prompt).item for prompt in ITEM_PROMPTS} == set()


def test_no_item_is_classified_as_non_waste():
    assert [prompt for prompt in ITEM_PROMPTS if recognised(prompt).rule == rules.UNKNOWN] == []
    assert {recognised(prompt).rule for prompt in NO_WASTE_PROMPTS} == {rules.UNKNOWN}


def test_prompts_are_unique():
    assert len(ITEM_PROMPTS) == sum(len(item.looks) or 1 for item in VISIBLE.values())
    assert len(set(PROMPTS)) == len(PROMPTS)


@pytest.mark.parametrize("language", LANGUAGES)
def test_answers_survive_worker_validation_unchanged(language):
    for rule, item in [*((item.rule, item.id) for item in ITEMS.values()), *((rule, None) for rule in RULES)]:
        answer = disposal_answer(rule, item, user_input="어떻게 버려요?", language=language)
        assert DisposalAnswer(**answer).model_dump() == answer


@pytest.mark.parametrize(
    ("asked", "opening"),
    [({}, "사진 속 물건은 ‘음료캔’ 같아요."), ({"language": "en"}, "This looks like a drink can.")],
)
def test_answer_language_defaults_to_korean(asked, opening):
    answer = disposal_answer(METAL, "drink-can", **asked)
    assert answer["user_answer"].startswith(opening)


def test_ambiguous_items_of_same_rule_become_guesses(classify_between):
    seen = classify_between("a beer can", "a butane gas canister")
    assert (seen.rule, seen.item) == (METAL, None)
    assert {(guess.item, guess.probability) for guess in seen.guesses[:2]} == {
        ("beer-can", 0.5),
        ("butane-canister", 0.5),
    }


@pytest.mark.parametrize(
    ("prompts", "tag"),
    [
        (("a beer can", "a book"), rules.UNSURE_TAG),
        (("a dog", "a doll", "a toy car or truck", "an action figure"), rules.UNSURE_TAG),
        (("a book", "a stack of books", "a newspaper", "a beer can", "a crushed beer can"), rules.UNSURE_TAG),
        (("industrial machinery",), rules.UNSURE_TAG),
        (("a cat",), rules.NO_WASTE_TAG),
        (("a beer can", TEXT_PROMPT), rules.NO_WASTE_TAG),
    ],
)
def test_unknown_category_is_tagged_with_reason(classify_between, prompts, tag):
    seen = answers.build_classification_answer(classify_between(*prompts))
    assert (seen["major_category"], seen["minor_category"], seen["situation_tags"]) == (rules.UNKNOWN, None, [tag])


def test_everyday_waste_wins_against_an_equally_similar_item(classify_between):
    assert classify_between("a beer can", "a folded blanket").item == "beer-can"


def test_answer_discloses_model_limitations():
    assert answers.build_classification_answer(Recognition(METAL, "beer-can"))["situation_tags"] == []
    assert "did not check it for dirt" in disposal_answer(METAL, language="en")["user_answer"]
    assert "언어 모델" not in disposal_answer(METAL)["user_answer"]
    assert "언어 모델" in disposal_answer(METAL, user_input="뚜껑은요?")["user_answer"]


def test_prompt_without_a_vector_names_the_command(monkeypatch):
    monkeypatch.setattr(recognition, "PROMPTS", (*PROMPTS, "a zeppelin"))
    with pytest.raises(ValueError, match="make vectors"):
        load_prompt_vectors.__wrapped__()


def test_make_vectors_computes_only_what_has_changed(monkeypatch, tmp_path):
    computed = []

    def write(*prompts):
        monkeypatch.setattr(vectors, "PROMPTS", prompts)
        vectors.main()
        with np.load(vectors.VECTORS_FILE) as stored:
            return stored["vectors"].tolist()

    monkeypatch.setattr(sys, "argv", ["vectors"])
    monkeypatch.setattr(vectors, "VECTORS_FILE", tmp_path / "vectors.npz")
    monkeypatch.setattr(
        vectors, "_compute_vectors", lambda prompts: computed.append(prompts) or [[len(p)] for p in prompts]
    )
    assert write("a", "bb") == [[1], [2]]
    assert write("ccc", "bb") == [[3], [2]]
    monkeypatch.setattr(vectors, "_RECIPE", ("another revision",))
    write("ccc", "bb")
    assert computed == [["a", "bb"], ["ccc"], ["ccc", "bb"]]
