"""Runs manifest linters on a rendered tree. Each returns one line per finding."""

import json
import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from eco2._base.cache import Cache
from eco2._base.paths import get_cache_root
from lab.builder.tools import Tool, ToolBuilder

ROOT = Path(__file__).parents[2]
CHECKOV = ROOT / ".venv-checkov" / "bin" / "checkov"
"""checkov has its own environment (`make checkov`), because its dependencies conflict with the project's."""


def files(tree: Path) -> list[Path]:
    return sorted(tree.rglob("*.yaml"))


def objects(tree: Path) -> Iterator[dict[str, Any]]:
    for file in files(tree):
        yield yaml.load(file.read_text(), Loader=yaml.CSafeLoader)


def kubeconform(tree: Path, schemas: str) -> list[str]:
    """Returns the schema violations. An object without a schema is also a finding."""
    command = [programs()["kubeconform"], "-output=json", "-summary", f"-schema-location={schemas}", *files(tree)]
    report = json.loads(_run(command))
    findings = [f"{resource['filename']}: {resource['msg']}" for resource in report.get("resources") or []]
    summary = report["summary"]
    assert summary["valid"] + len(findings) == len(files(tree)), f"kubeconform skipped files: {summary}"
    return findings


def kube_score(tree: Path, disabled: Iterable[str]) -> list[str]:
    """Returns the critical findings. Objects are checked together, such as a Service with its pods."""
    ignored = [f"--ignore-test={check}" for check in disabled]
    output = _run([programs()["kube-score"], "score", "--output-format=ci", *ignored, *files(tree)])
    lines = output.splitlines()
    assert any(line.startswith("[OK]") for line in lines), f"kube-score reported no passed check: {output[:500]}"
    return [line for line in lines if line.startswith("[CRITICAL]")]


def checkov(tree: Path, disabled: Iterable[str]) -> list[str]:
    """Returns the failed checks. checkov runs offline: it reads only these files and uploads nothing."""
    if not CHECKOV.exists():
        raise RuntimeError("checkov is missing, install it: make checkov")
    options = ["--framework=kubernetes", "--skip-download", "--quiet", "--compact", "--output=json"]
    skipped = f"--skip-check={','.join(disabled)}"
    report = json.loads(_run(["unshare", "--net", CHECKOV, f"--directory={tree}", skipped, *options]))
    assert report["summary"]["passed"] > 500, f"checkov passed too few checks: {report['summary']}"
    assert not report["summary"]["parsing_errors"]
    return [
        f"{check['check_id']} {check['resource']}: {check['check_name']}"
        for check in report["results"]["failed_checks"]
    ]


def _run(command: list[str | Path]) -> str:
    """Returns a linter's report. Its exit code is ignored, because it adds no information."""
    environment = {**os.environ, "LOG_LEVEL": "ERROR"}
    result = subprocess.run(command, capture_output=True, text=True, check=False, env=environment)
    assert result.stdout, f"{command[0]} printed nothing: {result.stderr[-2000:]}"
    return result.stdout


@cache
def programs() -> dict[str, Path]:
    """Builds the linters from their Go modules, and caches them with the lab's tools."""
    store = Cache(get_cache_root())
    with (
        store.hold_build_lock(),
        closing(ToolBuilder(store, [Tool("render-checkers", Path(__file__).parent / "tools")])) as tools,
    ):
        return dict(tools.programs)


KUBE_SCORE_SKIPS = {
    "pod-probes-identical": "a server that stays in its Service while a neighbour is away has nothing to be asked but "
    "whether it lives, and Redis nothing but PING: readiness and liveness differ in patience, which this check ignores",
}
CHECKOV_SKIPS = {
    "CKV_K8S_43": "a digest is known to who has pushed the image: every image is a setting that takes one, and a tag "
    "that can move (latest) is refused",
    "CKV_K8S_35": "the app takes its settings from the environment, secrets by reference to a Secret; its pods run one "
    "process, without a shell's history, a token or another user who could read it",
}
