"""Tests that every Python package and Go module is pinned to a version and a checksum."""

import re
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
FOR_DEPLOYING = ROOT / "infra" / "requirements.lock"
LAB_EXTRAS = ROOT / "lab" / "extras" / "requirements.lock"
LOCKS = [ROOT / "requirements.lock", FOR_DEPLOYING, LAB_EXTRAS, *sorted((ROOT / "app").rglob("requirements.lock"))]
MODULES = sorted([*(ROOT / "lab").rglob("go.mod"), ROOT / ".github" / "actionlint" / "go.mod"])
REQUIREMENT = re.compile(r"[a-z0-9._-]+(\[[a-z0-9,._-]+\])?==[^\s;]+( ; [^\\]+)?( --hash=sha256:[0-9a-f]{64})+")
VERSION = re.compile(r"v\d+\.\d+\.\d+\S*")


@pytest.mark.parametrize("lock", LOCKS, ids=lambda lock: lock.parent.name)
def test_python_packages_are_pinned_with_hashes(lock: Path) -> None:
    text = re.sub(r"\s*#.*", "", lock.read_text()).replace("\\\n", "")
    lines = [" ".join(line.split()) for line in text.splitlines() if line.strip()]
    assert len(lines) > 15
    loose = [line for line in lines if not REQUIREMENT.fullmatch(line)]
    assert not loose, "some requirements are not pinned with hashes"


def test_deploy_lock_is_subset_without_test_tools() -> None:
    every, deploying, extras = (dict(re.findall(r"(?m)^([\w.-]+)==(\S+)", lock.read_text())) for lock in LOCKS[:3])
    assert deploying.items() | extras.items() <= every.items(), "run `make lock`"
    needed = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    assert {re.split(r"[\[<>=]", requirement)[0] for requirement in needed} <= deploying.keys(), "run `make lock`"
    assert not {"celery", "grpcio-tools", "onnxruntime", "pytest"} & deploying.keys()


@pytest.mark.parametrize("module", MODULES, ids=lambda module: module.parent.name)
def test_go_modules_are_pinned_with_checksums(module: Path) -> None:
    text = re.sub(r"(?ms)^exclude \(.*?^\)", "", module.read_text())
    required = re.findall(r"^(?:require )?\s*([\w.-]+\.[a-z]+/\S+) ([^\s=]\S*)", text, re.MULTILINE)
    assert all(VERSION.fullmatch(version) for _, version in required), "a Go module has no exact version"
    if not required:
        return
    sums = module.with_name("go.sum").read_text()
    # Go fetches a replaced module at the version of its replacement.
    replaced = dict(re.findall(r"^(?:replace )?\s*(\S+) (?:v\S+ )?=> (\S+ v\S+)", text, re.MULTILINE))
    fetched = [replaced.get(name, f"{name} {version}") for name, version in required]
    missing = [module_version for module_version in fetched if f"{module_version}/go.mod h1:" not in sums]
    assert not missing, "go.sum lacks checksums"
