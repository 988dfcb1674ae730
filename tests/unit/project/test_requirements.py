"""Tests the environment files that `eco2 init` and `eco2 init --update` write. tests/preview installs them."""

import re
from hashlib import sha256
from importlib.metadata import version
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from packaging.specifiers import SpecifierSet

from eco2._base.errors import CliError
from eco2._base.paths import EXAMPLES, Checkout
from eco2._project import project, requirements
from eco2._project.build_context import hash_build_context
from eco2._project.requirements_file import RequirementsFile, ranges_overlap
from eco2._project.stack_file import read_stack_file
from eco2._project.wheel import Wheel

HERE = Checkout.locate_current()
PINS = [f"{name}=={version(name)}" for name in ("pulumi", "pulumi-kubernetes")]
AWS = f"pulumi-aws=={version('pulumi-aws')}"


METADATA = """\
Name: eco2-async
Version: 0.1.0
Requires-Dist: pulumi<4,>=3.196
Requires-Dist: pulumi-aws<8,>=7.50; extra == 'aws'
"""


def wheel_with(code: bytes) -> Wheel:
    return Wheel({"eco2/__init__.py": code}, {"METADATA": METADATA})


@pytest.fixture(autouse=True)
def small_wheel(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Wheel, "from_package", lambda checkout: wheel_with(b"new"))


def required(folder: Path) -> list[str]:
    return [line for line in (folder / "stacks" / "requirements.txt").read_text().splitlines() if line[0] != "#"]


@pytest.mark.parametrize("example", EXAMPLES)
def test_init_declares_virtualenv_and_aws_only_for_stack(tmp_path: Path, example: str) -> None:
    files = project.init_project(HERE, tmp_path, example)
    for file, virtualenv in (("Pulumi.yaml", "stacks/.venv"), (requirements.PACK, "../stacks/.venv")):
        assert read_stack_file(tmp_path / file)["runtime"]["options"] == {"toolchain": "pip", "virtualenv": virtualenv}
    wheel, *sdks = required(tmp_path)
    assert Path("stacks", wheel) in files
    assert sdks == PINS + [AWS] * (example == "stack")


def test_init_pins_oldest_aws_sdk_if_none_is_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    installed = requirements.metadata.distributions
    monkeypatch.setattr(
        requirements.metadata, "distributions", lambda name: () if "aws" in name else installed(name=name)
    )
    project.init_project(HERE, tmp_path, "stack")
    assert required(tmp_path)[1:] == [*PINS, "pulumi-aws==7.50"]


def test_virtualenv_is_excluded_from_image(tmp_path: Path) -> None:
    project.init_project(HERE, tmp_path, "celery")
    before = hash_build_context(tmp_path, tmp_path / "Dockerfile")
    (tmp_path / "stacks" / ".venv").mkdir()
    (tmp_path / "stacks" / ".venv" / "pyvenv.cfg").touch()
    assert hash_build_context(tmp_path, tmp_path / "Dockerfile") == before


USERS_LINES = [
    "# für eco2-async \\",
    "",
    "-r ../eco2-async/base.txt",
    "--constraint=eco2-async.txt",
    "pulumi-aws>=6,<7  # until the migration",
    "Pulumi_Kubernetes >= 4 ; python_version >= '3.11'",
    "pulumi>=3.200,\\\n    <4",
    "pulumi==2.0; python_version < '3'",
    "requests[socks]~=2.31",
    "eco2-async-addons==1",
    "-e git+https://git.example/tools.git#egg=tools",
]


def update(folder: Path, content: bytes) -> tuple[bytes, Path]:
    """Updates a project with these requirements, and returns the new ones and the wheel."""
    project.create_project(HERE, folder, "stack")
    file = folder / "stacks" / "requirements.txt"
    file.write_bytes(content)
    project.update_project(HERE, folder)
    [wheel] = folder.glob("stacks/*.whl")
    return file.read_bytes(), wheel


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "latin-1"])
def test_update_changes_only_the_wheel(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], encoding: str, newline: str
) -> None:
    (tmp_path / "stacks").mkdir()
    old = wheel_with(b"old").write(tmp_path / "stacks")
    text = "\n".join([f"./{old.name}  # ours", *USERS_LINES]).replace("\n", newline)
    content, new = update(tmp_path, text.encode(encoding))
    assert new.name != old.name, "pip would keep the installed version"
    assert content == text.replace(old.name, new.name).encode(encoding)
    assert capsys.readouterr().err == f"{tmp_path}/stacks/requirements.txt: Eco² now comes from ./{new.name}.\n"


@pytest.mark.parametrize(
    ("line", "kept"),
    [
        ("Eco2_Async>=0.1", ""),
        (
            "eco2-async[app] @ git+https://git.example/eco2.git@v1 ; os_name != 'nt' # why",
            "[app] ; os_name != 'nt' # why",
        ),
        ("-e git+https://git.example/eco2.git#egg=eco2-async", ""),
        ("  ../wheels/eco2_async-0.1.0-py3-none-any.whl", ""),
        ("eco2-async==0.1 \\\n    --hash=sha256:00", " --hash=sha256:DIGEST"),
    ],
)
def test_update_replaces_other_sources_of_the_package(tmp_path: Path, line: str, kept: str) -> None:
    content, wheel = update(tmp_path, f"{line}\npulumi_aws<7\n".encode())
    kept = kept.replace("DIGEST", sha256(wheel.read_bytes()).hexdigest())
    assert content.decode() == f"./{wheel.name}{kept}\npulumi_aws<7\n"


def test_update_reports_additions_and_conflicts(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    content, wheel = update(tmp_path, b"pulumi==3.100.0\r\nrequests")
    assert content.decode() == f"pulumi==3.100.0\r\nrequests\r\n./{wheel.name}\r\n"
    added, conflict = capsys.readouterr().err.splitlines()
    assert wheel.name in added
    assert "Change pulumi==3.100.0 before you install, because Eco² needs pulumi<4,>=3.196" in conflict


@settings(derandomize=True, deadline=None)
@given(lines=st.lists(st.sampled_from(USERS_LINES) | st.text("ab=<1 #;[]-\\\r\t", max_size=12)))
def test_wheel_is_added_once_after_any_other_lines(lines: list[str]) -> None:
    content = RequirementsFile(Path())
    wheel = Path("eco2_async-1-py3-none-any.whl")
    content.text = before = "\n".join([*lines, "last"])
    content.require_wheel(wheel)
    content.require_wheel(wheel)
    assert content.text.removeprefix(before).strip() == f"./{wheel}"
    assert not list(content.find("boto3"))


@pytest.mark.parametrize(
    ("ranges", "expected"),
    [
        (["", ">3.200", "~=3.0", "==3.*", "<=3.196", ">3.200,<3.200.1", "==3.260.0a1", "!=3.196.*"], True),
        (["<3.196", ">=4", "~=3.100.0", "==2.*", "==3.195.9"], False),
    ],
)
def test_ranges_overlap_if_a_version_fits_both(ranges: list[str], expected: bool) -> None:
    found = {text: ranges_overlap(SpecifierSet(text), SpecifierSet(">=3.196,<4")) for text in ranges}
    assert found == dict.fromkeys(ranges, expected)


def test_update_declares_environment_idempotently(tmp_path: Path) -> None:
    project.create_project(HERE, tmp_path, "celery")
    (tmp_path / "Pulumi.yaml").write_bytes(b"# ours\r\nname: shop\r\nruntime: python  # bare\r\nmain: stacks\r\n")
    project.update_project(HERE, tmp_path)
    assert (tmp_path / "Pulumi.yaml").read_text().startswith("# ours\n")
    assert requirements.find_outdated_environment(tmp_path) == tmp_path / "stacks" / ".venv"
    before = {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()}
    project.update_project(HERE, tmp_path)
    assert {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()} == before


@pytest.mark.parametrize(
    ("content", "message"),
    [(None, "has no Pulumi.yaml"), ("runtime: {name: python, options: {toolchain: uv}}", "a runtime of its own")],
)
def test_update_rejects_unsupported_project(tmp_path: Path, content: str | None, message: str) -> None:
    if content:
        (tmp_path / "Pulumi.yaml").write_text(content)
    with pytest.raises(CliError, match=message):
        project.update_project(HERE, tmp_path)
    assert len(list(tmp_path.iterdir())) == bool(content)


def test_environment_is_outdated_until_it_has_the_projects_wheel(tmp_path: Path) -> None:
    project.init_project(HERE, tmp_path, "queues")
    installed = tmp_path / "stacks/.venv/lib/python3.12/site-packages/eco2_async-0.dist-info"
    installed.mkdir(parents=True)
    for code, is_outdated in ((b"old", True), (b"new", False)):
        (installed / "METADATA").write_text(f"Version: {wheel_with(code).version}\n")
        assert bool(requirements.find_outdated_environment(tmp_path)) == is_outdated


def test_cli_and_project_version_mismatch_is_reported(tmp_path: Path) -> None:
    installed = Checkout(tmp_path / "site-packages")
    project.init_project(HERE, tmp_path, "queues")
    assert not requirements.version_mismatch_warning(installed, tmp_path)
    requirements.pin_requirements(tmp_path, wheel_with(b"old"), aws=False)
    assert "eco2 init --update" in requirements.version_mismatch_warning(installed, tmp_path)


def test_checkout_requirements_match_lock_file() -> None:
    locked = re.findall(r"(?m)^\S+==\S+", (HERE.root / "infra" / "requirements.lock").read_text())
    assert required(HERE.root) == ["--editable ..", *locked], "run `make lock`"
