"""Gives the same inputs to two commits, and groups the answers that have become worse by their cause."""

import os
import pickle
import subprocess
import sys
import tomllib
import zlib
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

SUBJECTS = ("search", "model", "report", "check")
"""Each has a module with ``generate_inputs`` and ``list_losses``, and a script in answers/ that runs the product."""
QUARTERS = (1, 2, 3, 4)
ACCEPTED = Path(__file__).with_name("accepted.toml")

_ASK = """
import os, pickle, runpy, sys

answer = runpy.run_path(sys.argv[1])["answer"]
def try_answer(arguments):
    try:
        return answer(*arguments)
    except Exception as error:
        return repr(error)

answers = list(map(try_answer, pickle.load(sys.stdin.buffer)))
for name in {"app", "eco2", "infra", "policies"} & sys.modules.keys():
    assert sys.modules[name].__file__.startswith(os.environ["PYTHONPATH"]), f"{name} belongs to another commit"
pickle.dump(answers, sys.stdout.buffer)
"""


class Input(NamedTuple):
    title: str
    arguments: tuple
    """The arguments of the script's ``answer``."""
    factor: str = ""
    """What was varied. It is part of the cause."""
    plain: str = ""
    """The title of the input without the variation. A loss that this one has too counts under its factor."""

    @property
    def quarter(self) -> int:
        """A number from 1 to 4 that splits a long comparison. An input and its variations have the same one."""
        return zlib.crc32((self.plain or self.title).encode()) % len(QUARTERS) + 1


def is_sampled(title: str, one_in: int) -> bool:
    """Chooses the quick form's inputs. The choice of one does not depend on the others, so counts are stable."""
    return zlib.crc32(title.encode()) % one_in == 0


def compare(
    subject: str, old: Path, new: Path, *, is_long: bool, quarter: int | None = None
) -> tuple[int, dict[str, list[Input]]]:
    """Returns the number of inputs, and those with a worse answer, by cause."""
    module = import_module(f"tests.regressions.{subject}")
    generated = module.generate_inputs((old, new), is_long)
    inputs = {item.title: item for item in generated if quarter in (None, item.quarter)}
    assert inputs, f"{subject} has no inputs"
    arguments = pickle.dumps([item.arguments for item in inputs.values()])
    with ThreadPoolExecutor() as pool:
        answers = pool.map(lambda root: _ask(subject, root, arguments), (old, new))
    losses = {title: _list_losses(module, *pair) for title, *pair in zip(inputs, *answers, strict=True)}
    causes = defaultdict(list)
    for title, item in inputs.items():
        for loss in losses[title]:
            factor = inputs[item.plain].factor if loss in losses.get(item.plain, ()) else item.factor
            causes[f"{loss}: {factor}" if factor else loss].append(item)
    return len(inputs), dict(causes)


def _ask(subject: str, root: Path, arguments: bytes) -> list:
    command = [sys.executable, "-P", "-c", _ASK, str(Path(__file__).parent / "answers" / f"{subject}.py")]
    environment = os.environ | {"PYTHONPATH": str(root), "PYTHONHASHSEED": "0"}
    with TemporaryDirectory() as folder:
        result = subprocess.run(command, input=arguments, env=environment, cwd=folder, capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    return pickle.loads(result.stdout)


def _list_losses(module, old: dict | str, new: dict | str) -> list[str]:
    """A text is an exception. It always counts, because such an input was not compared."""
    errors = [f"the {side} commit raises {it}" for side, it in (("old", old), ("new", new)) if isinstance(it, str)]
    return errors or list(dict.fromkeys(module.list_losses(old, new)))


def read_accepted(subject: str) -> list[dict]:
    return tomllib.loads(ACCEPTED.read_text()).get(subject, [])


def list_problems(
    causes: dict[str, list[Input]],
    accepted: list[dict],
    *,
    is_long: bool,
    quarter: int | None = None,
    examples: int = 3,
) -> list[str]:
    """Describes the causes that are not accepted or exceed their count, and the entries that accept nothing."""
    problems = []
    remaining = dict(causes)
    for entry in accepted:
        matching = [cause for cause in remaining if fnmatchcase(cause, entry["cause"])]
        found = [item for cause in matching for item in remaining[cause]]
        need = _check_long_counts(entry, found, quarter) if is_long else _check_count(entry, found)
        if need or not entry["reason"]:
            problems.append(f"{ACCEPTED.name} needs {need or 'a reason'} for {entry['cause']!r}")
        else:
            remaining = {cause: inputs for cause, inputs in remaining.items() if cause not in matching}
    for cause, inputs in sorted(remaining.items(), key=lambda pair: -len(pair[1])):
        shown = sorted((item.title for item in inputs), key=len)[:examples]
        problems.append("\n        ".join([f"{len(inputs):>6}  {cause}", *(f"  {title}" for title in shown)]))
    return problems


def _check_count(entry: dict, found: list[Input]) -> str | None:
    """Returns the count that the entry needs, or None if its own is right."""
    return f"the count {len(found)}" if _is_wrong(entry["count"], len(found)) else None


def _check_long_counts(entry: dict, found: list[Input], quarter: int | None) -> str | None:
    """Returns the long counts that the entry needs, or None. Only a quarter that was compared can be wrong."""
    limits = entry.get("long_counts", [0] * len(QUARTERS))
    counts = Counter(item.quarter for item in found)
    needed = [counts[it] if quarter in (None, it) else limit for it, limit in zip(QUARTERS, limits, strict=True)]
    return f"the long_counts {needed}" if any(map(_is_wrong, limits, needed)) else None


def _is_wrong(limit: int, found: int) -> bool:
    return found > limit or (limit > 0 and found == 0)
