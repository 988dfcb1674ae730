"""Translates a scan's status for a user who has switched the language."""

import asyncio
from dataclasses import replace
from typing import Any

from app.character.translations import translate_character
from app.domain.languages import Language, get_stored_language
from app.state.record import Record, translate_message
from app.state.scans import ScanStore
from app.steps.translation import translate_result


async def translate_record(record: Record, language: Language, scans: ScanStore) -> Record:
    """Returns the record with its texts in ``language``."""
    record = replace(
        record, error=translate_message(record.error, language), waiting=translate_message(record.waiting, language)
    )
    advice = record.result or record.partial_result
    if not advice or get_stored_language(advice.get("language")) == language:
        return record
    # The vision step's output expires before the record, which has only the likelier guesses.
    guesses = (await scans.read_vision_output(record.task_id) or advice).get("guesses", [])
    return await asyncio.to_thread(_translate_results, record, guesses, language)


def _translate_results(record: Record, guesses: list[dict[str, Any]], language: Language) -> Record:
    partial_result = record.partial_result and translate_result(record.partial_result, guesses, language)
    result = record.result and translate_result(record.result, guesses, language)
    if result and (character := result.get("reward", {}).get("character")):
        result["reward"] = result["reward"] | {"character": translate_character(character, language)}
    return replace(record, partial_result=partial_result, result=result)
