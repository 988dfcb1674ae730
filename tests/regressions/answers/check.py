"""Runs `eco2 check` on a folder with these files."""

import io
import json
from contextlib import chdir, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.paths import Checkout
from eco2._cli.main import parser

ARGUMENTS = parser().parse_args(["check", ".", "--format=json"])
CHECKOUT = Checkout.locate_current()


def answer(files):
    with TemporaryDirectory() as folder, chdir(folder), redirect_stdout(io.StringIO()) as output:
        for name, text in files.items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_text(text)
        code = ARGUMENTS.run(CHECKOUT, ARGUMENTS)
    findings = json.loads(output.getvalue())["findings"]
    return {
        "code": code,
        "mistakes": {item["id"] for item in findings if item["level"] == "mistake"},
        "advisories": {item["id"]: item["fine_if"] for item in findings if item["level"] != "mistake"},
    }
