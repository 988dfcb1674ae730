"""Compares `eco2 check` with the real loader of definitions. Each refusal needs a finding, and each claim is true.

A boot for every file would take hours, so one broker is emptied between the files. A long test compares that shortcut
with real boots.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

import pytest

from eco2._base.console import say
from eco2._cli.check.inputs import check_inputs
from eco2._routing.causes import Cause
from eco2._routing.versions import Version, parse_rabbitmq_version
from tests.common.cli.samples import SOUND
from tests.common.routing_fixes import list_fixed_files
from tests.containers.support.definitions_loader import LoadingBroker
from tests.containers.support.load_verdicts import Verdict
from tests.containers.support.random_definitions import ADDITIONS, BASE, build_document, generate_file

BATCH = 250
VALID = json.dumps(build_document(*ADDITIONS)).encode()
IN_DEFAULT_VHOST = json.dumps({"queues": [{"name": "orders", "vhost": "/"}]}).encode()
FOR_GUEST = json.dumps(BASE | {"permissions": [BASE["permissions"][0] | {"user": "guest"}]}).encode()
Judge = Callable[[bytes], Verdict]


@pytest.fixture(scope="module")
def loader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LoadingBroker]:
    broker = LoadingBroker(tmp_path_factory.mktemp("loader"))
    with broker.boot(VALID) as has_booted:
        assert has_booted
        yield broker


@pytest.fixture(scope="module")
def version(loader: LoadingBroker) -> Version | None:
    return parse_rabbitmq_version(json.loads(loader.export())["rabbitmq_version"])


@pytest.fixture
def judge(tmp_path: Path, version: Version) -> Judge:
    return lambda content: Verdict(content, tmp_path / "definitions.json", version)


def compare_files(loader: LoadingBroker, judge: Judge, seeds: range) -> None:
    mutations, files = zip(*map(generate_file, seeds), strict=True)
    verdicts = list(map(judge, files))
    outcomes = loader.load(files)
    failures = [
        f"seed {seed}, {mutation}: {disagreement}"
        for seed, mutation, verdict, outcome in zip(seeds, mutations, verdicts, outcomes, strict=True)
        if (disagreement := verdict.find_disagreement(outcome))
    ]
    refused = sum(bool(outcome.error) for outcome in outcomes)
    say(f"The broker loaded {len(files) - refused} files, and refused {refused}.")
    assert not failures, "\n".join(failures)
    assert 0 < refused < len(files)

    missing = (Cause.MISSING_VHOST, Cause.MISSING_USER, Cause.MISSING_FIELD)
    mistaken = [
        file
        for file, verdict in zip(files, verdicts, strict=True)
        if any(problem.cause in missing and not problem.doubt for problem in verdict.claims)
    ]
    assert all(outcome.error for outcome in loader.load(mistaken, is_import=True)), "an import accepts a mistake"


def test_valid_file_and_its_export_load_without_faults(loader: LoadingBroker, judge: Judge) -> None:
    """The export would omit the internal exchange, and then not load."""
    valid = json.dumps(build_document(*(name for name in ADDITIONS if name != "internal exchange"))).encode()
    outcomes = loader.load([valid])
    export = loader.export()
    outcomes += loader.load([export])
    for verdict, outcome in zip(map(judge, (valid, export)), outcomes, strict=True):
        assert (outcome.error, verdict.errors, verdict.claims) == ("", [], [])
        assert not [problem for problem in verdict.problems if problem.cause is Cause.INVALID_FIELD]


def test_file_that_only_an_import_accepts_gets_an_advisory(loader: LoadingBroker, judge: Judge) -> None:
    files = [IN_DEFAULT_VHOST, FOR_GUEST]
    assert all(outcome.error for outcome in loader.load(files))
    assert not any(outcome.error for outcome in loader.load(files, is_import=True))
    assert [[bool(claim.doubt) for claim in judge(file).claims] for file in files] == [[True], [True]]


@pytest.mark.long
def test_broker_loads_the_result_of_each_fix(loader: LoadingBroker, version: Version) -> None:
    def is_for_this_series(document: dict) -> bool:
        return (parse_rabbitmq_version(document.get("rabbit_version", "")) or version)[:2] == version[:2]

    documents = list(filter(is_for_this_series, list_fixed_files()))
    outcomes = loader.load([json.dumps(document).encode() for document in documents])
    for document, outcome in zip(documents, outcomes, strict=True):
        queues = {queue["name"] for queue in document.get("queues", ())}
        assert (outcome.error, set(outcome.queues)) == ("", queues), document


def test_findings_agree_with_loader(loader: LoadingBroker, judge: Judge) -> None:
    compare_files(loader, judge, range(40))


@pytest.mark.long
def test_load_order_agrees_with_loader(loader: LoadingBroker, tmp_path: Path) -> None:
    """Four folders have the right order, three of them with a stray entry. In the others, one section has moved."""
    folders = [tmp_path / f"{seed}.d" for seed in range(14)]
    for seed, folder in enumerate(folders):
        folder.mkdir()
        sections = [{section: entries} for section, entries in SOUND.items()]
        if seed > 3:
            sections.insert(Random(seed).randrange(len(sections)), sections.pop(seed % len(sections)))
        for name, section in zip(("1.json", "10.json", "2.json", "Z.txt", "a.json"), sections, strict=True):
            (folder / name).write_text(json.dumps(section))
    (folders[1] / ".gitkeep").touch()
    (folders[2] / "README").write_text("Read me.")
    (folders[3] / "old").mkdir()
    is_refused = [bool(outcome.error) for outcome in loader.load(folders)]
    assert [bool(check_inputs([str(folder)], [], None).problems) for folder in folders] == is_refused
    assert set(is_refused[4:]) == {True, False}


@pytest.mark.long
@pytest.mark.parametrize("first", range(1000, 2000, BATCH))
def test_findings_agree_with_loader_on_many_files(loader: LoadingBroker, judge: Judge, first: int) -> None:
    compare_files(loader, judge, range(first, first + BATCH))


@pytest.mark.long
def test_emptied_broker_agrees_with_a_boot(loader: LoadingBroker, tmp_path: Path) -> None:
    files = [IN_DEFAULT_VHOST, FOR_GUEST, *(generate_file(seed)[1] for seed in range(6))]
    new_broker = LoadingBroker(tmp_path)
    for file, outcome in zip(files, loader.load(files), strict=True):
        with new_broker.boot(file) as has_booted:
            assert has_booted == (not outcome.error), outcome.error


@pytest.mark.long
def test_boot_without_users_creates_none(judge: Judge, tmp_path: Path) -> None:
    """The command finds the broker's rabbitmq.conf beside the file."""
    content = json.dumps(SOUND | {"users": []}).encode()
    broker = LoadingBroker(tmp_path)
    with broker.boot(content) as has_booted:
        assert has_booted
        assert json.loads(broker.export())["users"] == []
    assert [problem.cause for problem in judge(content).problems] == [Cause.MISSING_USER]
