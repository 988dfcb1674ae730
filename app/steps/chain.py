"""The steps of a scan, in order: classify the photo, look up the rule, and write the answer.

The model recognises the thing and words the reply. The steps and the warnings always come from the catalogue.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

from app import clients
from app.model_client.chat import AnswerForm, Message
from app.model_client.errors import FAIL, CallFailed
from app.rules.advice import Advice
from app.state.record import Reason, Step
from app.state.steps import StepInput
from app.steps.forms import DisposalAnswer, WasteClassification
from app.steps.picture import picture_url
from app.steps.prompts import ANSWER_INSTRUCTION, VISION_INSTRUCTION, describe_advice
from app.steps.result import (
    advice_for_vision_output,
    answer_in_emergency,
    answer_without_rule,
    apply_rule,
    find_insufficiencies,
    other_guesses,
    rule_for_vision_output,
)
from app.steps.running import StepFailed, StepOutcome, must_probe

CLASSIFICATION_FORM = "waste_classification"
ANSWER_FORM = "disposal_answer"

_EARLY_ADVICE = {"name", "category", "emergency", "safety_steps", "disposal_steps", "warnings", "notice"}
"""The fields of the advice that clients see before the model has written its reply."""


def ask_model(name: str, form: str, answer: type[AnswerForm], messages: Sequence[Message]) -> AnswerForm:
    """Asks the model ``name`` for an answer in the given form. Raises ``StepFailed``."""
    with _as_step_failure():
        return clients.models().client.complete(
            model=name, name=form, messages=messages, answer=answer, probe=must_probe.get()
        )


@contextmanager
def _as_step_failure() -> Iterator[None]:
    try:
        yield
    except CallFailed as error:
        reason = Reason.MODEL_REJECTED if error.decision == FAIL else Reason.MODEL_UNAVAILABLE
        raise StepFailed(reason, str(error), error.decision) from error


def serialize_prompt_data(document: Mapping[str, Any]) -> str:
    """Serializes prompt data as JSON, so that a user's text cannot escape from its quotes."""
    return json.dumps(document, ensure_ascii=False)


def classify_photo(scan_id: str, inputs: StepInput) -> StepOutcome:
    """Classifies the photo. Clients see the classification and its advice as the scan's partial result."""
    models = clients.models()
    if inputs.photo is None:
        with _as_step_failure():
            # Building the messages may download and decode the picture.
            models.client.raise_if_held(model=models.vision, name=CLASSIFICATION_FORM)
    messages = _build_vision_messages(inputs)
    answer = ask_model(models.vision, CLASSIFICATION_FORM, WasteClassification, messages)
    output: dict[str, Any] = {
        "classification": answer.model_dump(include={"major_category", "middle_category", "minor_category"}),
        "situation_tags": answer.situation_tags,
    }
    seen = apply_rule(output, rule_for_vision_output(output))
    guesses = {"guesses": [guess.model_dump() for guess in answer.guesses]} if answer.guesses else {}
    advice = advice_for_vision_output(seen | guesses, inputs.language).model_dump(include=_EARLY_ADVICE)
    return StepOutcome(output=seen | guesses, partial_result={**seen, **advice, "language": inputs.language})


def _build_vision_messages(inputs: StepInput) -> list[Message]:
    content: list[dict[str, Any]] = [{"type": "image_url", "image_url": {"url": picture_url(inputs), "detail": "low"}}]
    if inputs.user_input:
        content.append({"type": "text", "text": serialize_prompt_data({"user_input": inputs.user_input})})
    return [{"role": "system", "content": VISION_INSTRUCTION}, {"role": "user", "content": content}]


def look_up_rule(scan_id: str, inputs: StepInput) -> StepOutcome:
    """Looks up the name of the rule for the classification."""
    return StepOutcome(output={"rule": rule_for_vision_output(get_required_output(inputs, Step.VISION))})


def write_answer(scan_id: str, inputs: StepInput) -> StepOutcome:
    """Writes the answer and completes the scan. Its output is the request for the reward."""
    seen = apply_rule(get_required_output(inputs, Step.VISION), get_required_output(inputs, Step.RULE)["rule"])
    language = inputs.language
    advice = advice_for_vision_output(seen, language)
    guesses = other_guesses(seen, advice, language)
    if advice.rule is None:
        wording = answer_without_rule(seen, guesses, language)
    elif advice.emergency:
        wording = answer_in_emergency(seen, advice.rule, language)
    else:
        wording = _generate_answer(advice, find_insufficiencies(seen, advice.rule, language), seen, inputs)
    result = {**seen, **advice.model_dump(), **wording, "guesses": guesses, "language": language}
    return StepOutcome(
        # The fields of app.domain.rewards.RewardRequest.
        output={
            "task_id": scan_id,
            "user_id": inputs.user,
            "classification": seen["classification"],
            "has_rules": advice.rule is not None,
            "insufficient": bool(wording["insufficiencies"]),
            "completed_at": datetime.now(UTC).isoformat(),
        },
        result=result,
    )


def _generate_answer(advice: Advice, required: list[str], seen: Mapping[str, Any], inputs: StepInput) -> dict[str, Any]:
    """``required`` holds the catalogue's insufficiencies, which apply whatever the model writes."""
    rule = describe_advice(advice, required, inputs.language)
    document = {"language": inputs.language, "rule": rule, **seen, "user_input": inputs.user_input}
    messages: list[Message] = [
        {"role": "system", "content": ANSWER_INSTRUCTION.to(inputs.language)},
        {"role": "user", "content": serialize_prompt_data(document)},
    ]
    answer = ask_model(clients.models().answer, ANSWER_FORM, DisposalAnswer, messages)
    return {"insufficiencies": list(dict.fromkeys(required + answer.insufficiencies)), "answer": answer.user_answer}


def get_required_output(inputs: StepInput, step: str) -> dict[str, Any]:
    """Returns the output of an earlier step. Raises ``StepFailed`` if it has expired."""
    if step not in inputs.outputs:
        raise StepFailed(Reason.INPUT_EXPIRED, f"the output of step {step} has expired")
    return inputs.outputs[step]
