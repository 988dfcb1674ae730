"""Adapts the inputs that name local files. The engine computes the checksums of assets and archives."""

import glob
import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from google.protobuf.struct_pb2 import ListValue, Struct

from .process import ROOT, is_installed, is_within
from .protocol import ARCHIVE, ASSET, SIGNATURE

_INDEXES = ("kustomization.yaml", "kustomization.yml", "Kustomization", "Chart.yaml")
"""These files can include other folders."""
_MISSING = {SIGNATURE: ASSET, "text": "The base lacks this file."}
_OUTER_PATH = re.compile(r"\.\./[\w./-]*")


def replace_missing_assets(value: Any) -> None:
    """Replaces the assets that the base lacks, such as a built archive that Git ignores. They then count as changed."""
    if isinstance(value, ListValue):
        for item in value.items():
            replace_missing_assets(item)
    elif isinstance(value, Struct):
        fields: dict[str, Any] = dict(value.items())
        if fields.get(SIGNATURE) in (ASSET, ARCHIVE) and not os.path.exists(fields.get("path", ".")):
            del value["path"]
            value.update(_MISSING if fields[SIGNATURE] == ASSET else {"assets": {"missing": _MISSING}})
        for item in fields.values():
            replace_missing_assets(item)


def list_assets(patterns: Iterable[str]) -> dict[str, dict[str, str]]:
    """Returns an asset for each file that these paths name or include, by its relative path."""
    pending = [Path(name) for pattern in patterns for name in glob.glob(pattern)]
    seen = set()
    while pending:
        path = pending.pop().resolve()
        if path in seen or is_installed(str(path)) or not is_within(str(path), ROOT):
            continue
        seen.add(path)
        if path.is_dir():
            pending += [child for child in path.iterdir() if not child.name.startswith((".", "__pycache__"))]
        elif path.name in _INDEXES and path.is_file():
            pending += [path.parent / name for name in _OUTER_PATH.findall(path.read_text("utf-8", "replace"))]
    names = (os.path.relpath(path) for path in seen if path.is_file())
    return {name: {SIGNATURE: ASSET, "path": name} for name in names}
