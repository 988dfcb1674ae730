"""Seeds mistakes in the layouts that the tests of `eco2 check` know."""

import json
import re

from tests.common.cli.layouts import LAYOUTS
from tests.regressions.comparison import Input, is_sampled

_VALUE = re.compile(r'([\w-]+)"?: "?([a-z]{3,})\b')
_IRRELEVANT_KEYS = ("apiVersion", "password")


def generate_inputs(roots, is_long):
    for name, layout in LAYOUTS.items():
        files = {file: text if isinstance(text, str) else json.dumps(text) for file, text in layout.files.items()}
        yield Input(name, (files,))
        for file, text in files.items():
            for mistake, edited in _seed_mistakes(text):
                title = f"{name}: {file}, {mistake}"
                # The command is about lost messages, so the sample has all typos in dead-letter routes.
                if is_long or re.match("typo in .*dead-letter", mistake) or is_sampled(title, 20):
                    yield Input(title, (files | {file: edited},))


def _seed_mistakes(text):
    for number, match in enumerate(_VALUE.finditer(text), 1):
        key, word = match.groups()
        if key not in _IRRELEVANT_KEYS and word not in ("true", "false"):
            for mistake, wrong in ("typo", word[0] + word[2] + word[1] + word[3:]), ("unknown name", "other"):
                yield f"{mistake} in {key} (value {number})", text[: match.start(2)] + wrong + text[match.end(2) :]
    documents = text.split("---\n")
    for index, document in enumerate(documents):
        yield f"without document {index + 1}", "---\n".join(documents[:index] + documents[index + 1 :])
        if "\nspec:" in document:
            yield f"conflict with document {index + 1}", f"{text}---\n{document}  vhost: other\n"


def list_losses(old, new):
    if new["code"] == 2:
        return
    if old["code"] == 2 and new["code"] == 0:
        yield "unreadable input passes"
    for mistake in old["mistakes"] - new["mistakes"]:
        doubt = new["advisories"].get(mistake)
        yield f"{mistake.partition(':')[0]} " + (f"becomes an advisory, fine if {doubt}" if doubt else "disappears")
