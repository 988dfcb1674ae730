"""Finds JSON in a model's output, which may also have code fences, reasoning, prose or several parts."""

import json
import re
from contextlib import suppress

_REASONING_END = re.compile(r"</(?:think|thinking|thought|reasoning)>|\[/THINK\]")
_MARK = re.compile(
    r'(?P<object>\{\s*+")|(?P<thoughts><(?:think|thinking|thought|reasoning)>|\[THINK\])|' + _REASONING_END.pattern
)
_MARKS_MAX = 32
"""Each mark may cost a pass over the text, so this limit keeps the time linear. Text with more marks is rejected."""

_DECODER = json.JSONDecoder(strict=False)
"""Accepts line breaks within strings, which some models write. The objects are therefore encoded again."""


def get_content_text(content: object) -> str:
    """Returns the text of a message's content, without other parts such as reasoning."""
    if isinstance(content, list):
        return "".join(map(_get_part_text, content))
    return _get_part_text(content)


def find_leading_object(text: str) -> list[str]:
    """Returns the JSON object with which the text begins, if any. What follows it may be truncated."""
    with suppress(ValueError, RecursionError):
        return [json.dumps(_DECODER.raw_decode(text.lstrip())[0])]
    return []


def _get_part_text(part: object) -> str:
    match part:
        case str(text) | {"type": "text" | "output_text", "text": str(text)}:
            return text
    return ""


def find_json_objects(text: str) -> list[str]:
    """Returns the JSON objects in a text, in order, except for drafts in the model's reasoning."""
    objects: list[str] = []
    position = 0
    for _ in range(_MARKS_MAX):
        mark = _MARK.search(text, position)
        if mark is None:
            return objects
        position = mark.end()
        if mark["object"]:
            with suppress(ValueError, RecursionError):
                document, position = _DECODER.raw_decode(text, mark.start())
                objects.append(json.dumps(document))
        elif mark["thoughts"]:
            end = _REASONING_END.search(text, position)
            position = end.end() if end else len(text)
        else:
            # Some chat templates open the reasoning block in the prompt, so the output has only its closing tag.
            objects.clear()
    return []
