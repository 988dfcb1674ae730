"""The languages in which the application answers."""

from typing import Annotated, Literal, NamedTuple

from pydantic import Field

Language = Literal["ko", "en"]
LANGUAGES: tuple[Language, ...] = ("ko", "en")
DEFAULT_LANGUAGE: Language = "ko"


class Text(NamedTuple):
    """A text in every language."""

    ko: Annotated[str, Field(min_length=1)]
    en: Annotated[str, Field(min_length=1)]

    def to(self, language: Language) -> str:
        return self[LANGUAGES.index(language)]


def get_stored_language(value: bytes | str | None) -> Language:
    """Returns the language of a stored scan. Earlier releases store none, and later ones may store an unknown one."""
    return next((language for language in LANGUAGES if value in (language, language.encode())), DEFAULT_LANGUAGE)
