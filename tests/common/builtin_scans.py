"""Runs a scan's steps with the built-in model's wording, for what a test says that the model has recognised."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple
from unittest.mock import patch

from app import clients
from app.builtin_model import answers
from app.builtin_model.recognition import Recognition
from app.domain.languages import Language
from app.model_client.chat import AnswerForm, Message
from app.settings import ImageDownloader
from app.state.record import Step
from app.state.steps import StepInput
from app.steps import chain


class StoredScan(NamedTuple):
    vision_output: dict[str, Any]
    partial_result: dict[str, Any]
    result: dict[str, Any]


@dataclass
class _Model:
    seen: Recognition

    def raise_if_held(self, **_: object) -> None:
        """Holds no call back."""

    def complete(self, *, name: str, messages: Sequence[Message], answer: type[AnswerForm], **_: object) -> AnswerForm:
        if name == chain.CLASSIFICATION_FORM:
            return answer.model_validate(answers.build_classification_answer(self.seen))
        question = answers.Question.model_validate_json(messages[-1]["content"])
        return answer.model_validate(answers.build_disposal_answer(question))


def run_builtin_scan(seen: Recognition, language: Language, question: str | None = None) -> StoredScan:
    """Returns what the workers would store for the scan."""
    models = clients.Models(_Model(seen), "builtin", "builtin", ImageDownloader.MODEL)
    inputs = StepInput(
        user="u1", image_url="https://example.com/a.jpg", user_input=question, language=language, outputs={}
    )
    with patch.object(clients, "models", lambda: models):
        vision = chain.classify_photo("id", inputs)
        outputs = {Step.VISION: vision.output}
        outputs[Step.RULE] = chain.look_up_rule("id", replace(inputs, outputs=outputs)).output
        result = chain.write_answer("id", replace(inputs, outputs=outputs)).result
    return StoredScan(vision.output, vision.partial_result, result)
