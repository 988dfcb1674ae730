"""Combines every error status with the response bodies in the model client's tests of both commits."""

import ast
import json
from itertools import product

from tests.regressions.comparison import Input, is_sampled

_COMMON_STATUSES = (400, 403, 429, 500, 503)


def generate_inputs(roots, is_long):
    files = [file for root in roots for file in sorted(root.glob("tests/unit/app/model_client/test_*.py"))]
    bodies = dict.fromkeys(body for file in files for body in _list_bodies(ast.parse(file.read_text())))
    assert bodies, "the model client's tests have moved"
    for status in range(400, 600):
        yield Input(str(status), (status, b"{}", "", False), "the status alone")
        yield Input(f"{status} with Retry-After", (status, b"{}", "20", False), "Retry-After", str(status))
        for body, has_url in product(bodies, (False, True)):
            text = body.decode(errors="replace")
            title = f"{status} {text} for {'an image_url' if has_url else 'an upload'}"
            if is_long or is_sampled(title, 2 if status in _COMMON_STATUSES else 100):
                yield Input(title, (status, body, "", has_url), f"the body {text[:100]}", str(status))


def _list_bodies(tree):
    """Yields the literal bytes, and the documents that the tests' helpers for errors build from literal texts."""
    constants = {ast.unparse(node.targets[0]): node.value for node in tree.body if isinstance(node, ast.Assign)}
    for node in ast.walk(tree):
        match node:
            case ast.Constant(bytes(body)) if len(body) > 2:
                yield body
            case ast.Call(ast.Name("error" | "refusal" | "nested" as helper), arguments, keywords):
                given = {item.arg: item.value for item in keywords} | (
                    {"message": arguments[1]} if arguments[1:] else {}
                )
                values = {key: constants.get(ast.unparse(item), item) for key, item in given.items()}
                body = json.dumps({"error": {key: it.value for key, it in values.items() if type(it) is ast.Constant}})
                yield (json.dumps({"error": {"message": body}}) if helper == "nested" else body).encode()


def list_losses(old, new):
    if old["waits"] and not new["waits"]:
        yield "a scan that waited now fails"
    elif old["has_alarm"] and not new["has_alarm"]:
        yield "the alarm is lost"
    if old["is_crash"] and not new["is_crash"]:
        yield "a crash goes unnoticed if another replica answers the probe"
