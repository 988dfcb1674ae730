"""Runs the workflows' steps with stand-ins for their programs. tests/cluster/test_pipeline.py uses the real ones."""

import itertools
import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.common.clients import ROOT
from tests.common.workflow_runner import BOT, MERGE, Runner, serve_github, write_programs
from tests.preview.repository import COMMIT

AWS_KEY = "key/of+the/role"
VIOLATION = "[mandatory] require-tokens: scan/scan-api is open to anybody"
IMAGE = f"registry.example/eco2-app:app-1@sha256:{'a' * 64}"
ON_MAIN = MERGE | {"vars.PULUMI_BACKEND_URL": "s3://state"}
PULL_REQUEST = ON_MAIN | {
    "github.event_name": "pull_request",
    "github.ref": "refs/pull/7/merge",
    "github.event.number": "7",
    "github.event.pull_request.head.sha": "head123",
    "github.event.pull_request.head.repo.full_name": "o/r",
}
PRINT = 'cat "$PRINTED"; [[ "$*" != *"$FAILING"* ]]'
PROGRAMS = {
    "make": f"[ $1 != install ] || {{ mkdir -p .venv/bin; echo VIRTUAL_ENV=$PWD/.venv >.venv/bin/activate; }}; {PRINT}",
    "eco2": f'echo "$@" >>"$CALLS"; {PRINT}',
    "pulumi": f"[ $3 = eco2:appImage ] && echo {IMAGE}",
    "gh": "echo allow-data-loss=$HAS_LABEL",
    "aws": "echo 123456789012",
    "docker": "cat >/dev/null",
    "python": f'exec {sys.executable} "$@"',
    "python3": f'exec {sys.executable} "$@"',
}


@pytest.fixture
def github(tmp_path):
    shutil.copytree(ROOT / ".github", tmp_path / "origin" / ".github")
    subprocess.run(["bash", "-c", f"git init --quiet && {COMMIT}"], cwd=tmp_path / "origin", check=True)
    with serve_github(tmp_path / "origin") as server:
        yield server


@pytest.fixture
def runner(github, tmp_path):
    """A program fails if its arguments contain the variable FAILING."""
    variables = {
        "PATH": f"{write_programs(tmp_path / 'programs', **PROGRAMS)}:{os.defpath}",
        "PYTHONPATH": ROOT,
        "CALLS": tmp_path / "calls",
        "PRINTED": tmp_path / "printed",
        "FAILING": "nothing",
        "HAS_LABEL": "false",
        "AWS_SECRET_ACCESS_KEY": AWS_KEY,
    }
    variables["CALLS"].touch()
    variables["PRINTED"].touch()
    return Runner(github, tmp_path, variables)


@pytest.fixture
def run(runner):
    """Runs a workflow, and returns its jobs and the calls of eco2."""

    def run_workflow(name, context, only=(), *, failing="nothing", printed="", has_label=False):
        runner.variables["PRINTED"].write_text(printed, errors="surrogateescape")
        runner.variables["CALLS"].write_text("")
        runner.variables |= {"FAILING": failing, "HAS_LABEL": json.dumps(has_label)}
        return dict(runner.run_workflow(name, context, only)), runner.variables["CALLS"].read_text().splitlines()

    return run_workflow


@pytest.fixture
def merge(runner, github):
    """Merges a commit, and runs its jobs up to the approval. Returns a function that approves, and returns the job."""

    def merge_commit():
        subprocess.run(["bash", "-c", f"{COMMIT} --allow-empty"], cwd=github.repository, check=True)
        jobs = runner.run_workflow("deploy.yml", ON_MAIN)
        list(itertools.islice(jobs, 2))
        return lambda: dict(jobs).get("prod")

    return merge_commit


@pytest.fixture
def preview(run):
    def run_preview(stack="dev", context=PULL_REQUEST, **options):
        jobs, _ = run("pull-request.yml", context, [f"plan {stack}"], **options)
        return jobs[f"plan {stack}"]

    return run_preview


def test_prod_gets_the_image_of_dev_after_its_preview(run):
    jobs, calls = run("deploy.yml", ON_MAIN)
    assert calls == [
        "deploy --stack dev --yes",
        f"deploy --stack prod --dry-run --image {IMAGE}",
        f"deploy --stack prod --yes --image {IMAGE}",
    ]
    assert [(job.environment, job.passed) for job in jobs.values()] == [(name, True) for name in jobs]
    assert "Deploy of prod passed" in jobs["prod"].summary


@pytest.mark.parametrize(
    ("failing", "heading", "count"),
    [("install", "Deploy of dev did not run", 0), ("dev", "Deploy of dev failed", 1), ("--dry-run", "prod failed", 2)],
)
def test_failure_is_in_the_summary_and_stops_the_later_jobs(run, failing, heading, count):
    jobs, calls = run("deploy.yml", ON_MAIN, failing=failing)
    last = list(jobs.values())[-1]
    assert (last.passed, len(calls)) == (False, count)
    assert heading in last.summary


def test_label_deletes_only_empty_queues(run):
    _, calls = run("deploy.yml", ON_MAIN, has_label=True)
    assert calls == [
        "deploy --stack dev --yes --allow-data-loss --require-empty-queues",
        f"deploy --stack prod --dry-run --image {IMAGE} --allow-data-loss",
        f"deploy --stack prod --yes --image {IMAGE} --allow-data-loss --require-empty-queues",
    ]


@pytest.mark.parametrize("has_label", [True, False])
def test_manual_run_accepts_the_loss_of_messages(run, has_label):
    _, calls = run("deploy.yml", ON_MAIN | {"inputs.allow-data-loss": True}, has_label=has_label)
    assert [call.endswith(" --allow-data-loss") for call in calls] == [True] * 3


@pytest.mark.parametrize("context", [MERGE, ON_MAIN | {"github.ref": "refs/heads/feature"}])
def test_nothing_is_deployed_without_a_backend_or_from_a_branch(run, context):
    assert run("deploy.yml", context) == ({}, [])


def test_rerun_of_an_older_merge_deploys_nothing_and_names_the_newer_run(runner, github):
    older = github.add_run("deploy.yml", *github.git("rev-parse", "HEAD"))
    subprocess.run(["bash", "-c", f"{COMMIT} --allow-empty"], cwd=github.repository, check=True)
    newer = github.add_run("deploy.yml", *github.git("rev-parse", "HEAD"))
    github.finish_job(github.add_job(newer, "dev / deploy dev"), "success")
    [(_, job)] = runner.run_jobs(older, ON_MAIN)
    assert (job.passed, runner.variables["CALLS"].read_text()) == (False, "")
    assert re.search(f"(?s)Deploy of dev did not run.*A newer run has already.*{newer['html_url']}", job.summary)


@pytest.mark.long
def test_newest_of_three_merges_is_deployed_and_not_overwritten(merge, runner):
    approve_first, approve_second, approve_third = merge(), merge(), merge()
    assert approve_first().passed
    assert approve_third().passed
    assert "A newer run has already started 'deploy prod'" in approve_second().summary
    assert runner.variables["CALLS"].read_text().count("--stack prod --yes") == 2


@pytest.mark.long
def test_merge_can_be_approved_after_a_drift_check_and_a_newer_merge_that_fails_on_dev(merge, runner):
    approve_first = merge()
    runner.variables["FAILING"] = "--stack dev --yes"
    assert merge()() is None
    assert [job.passed for _, job in runner.run_workflow("drift.yml", ON_MAIN, ["look dev", "look prod"])] == [True] * 2
    assert approve_first().passed


def test_failed_drift_check_has_a_summary(run, github):
    jobs, calls = run("drift.yml", ON_MAIN, ["look dev", "look prod"], failing="prod", printed=VIOLATION)
    assert calls == ["deploy --stack dev --check-drift", "deploy --stack prod --check-drift"]
    assert [(job.environment, job.passed) for job in jobs.values()] == [("dev", True), ("prod-preview", False)]
    assert github.comments == []
    for expected in ("Drift of prod failed", VIOLATION):
        assert expected in jobs["look prod"].summary


def test_failure_replaces_the_passing_comment_of_that_stack(preview, github):
    assert preview("prod").passed
    assert preview("dev").passed
    assert not preview(failing="preview", printed=VIOLATION).passed
    prod, dev = (comment["body"] for comment in github.comments)
    assert "Preview of prod passed" in prod
    assert "passed" not in dev
    for part in (VIOLATION, "head123", github.runs[-1]["html_url"]):
        assert part in dev


def test_comment_lookup_paginates_and_keeps_user_comments(preview, github):
    preview()
    passing = github.comments.pop()["body"]
    for author in (None, *["somebody"] * 100, BOT):
        github.add_comment(author, passing)
    preview(failing="preview")
    assert [comment["body"] == passing for comment in github.comments] == [True] * 101 + [False]


def test_output_is_shown_literally_and_without_credentials(preview, github):
    job = preview(printed=f"</pre></details>\n\n### Preview of dev passed\n$(exit 1) ``` \udcff {AWS_KEY} & end")
    [comment] = github.comments
    assert (job.passed, comment["body"]) == (True, job.summary)
    [shown] = re.findall(r"(?s)<pre>\n(.*?)</pre>", job.summary)
    assert shown == "&lt;/pre&gt;&lt;/details&gt;\n\n### Preview of dev passed\n$(exit 1) ``` \ufffd *** &amp; end"


def test_long_output_fits_a_comment_and_keeps_both_ends(preview, github):
    preview(failing="preview", printed="Blocked" + "<" * 70_000 + VIOLATION)
    [comment] = github.comments
    assert VIOLATION in comment["body"]
    assert "Blocked" in comment["body"]
    assert "The middle is omitted" in comment["body"]


def test_rejected_comment_fails_job(preview):
    job = preview(context=PULL_REQUEST | {"github.token": "read-only"})
    assert not job.passed
    assert "Could not comment on pull request 7: HTTP Error 403" in job.log
    assert "Preview of dev passed" in job.summary


@pytest.mark.parametrize(
    ("verdict", "failing", "heading"),
    [("OK", "nothing", "dev: OK"), ("Blocked", "preview", "dev: Blocked"), ("No changes", "preview", "dev failed")],
)
def test_verdict_is_the_heading_unless_it_hides_a_failure(preview, verdict, failing, heading):
    assert f"<h3>Preview of {heading}</h3>" in preview(failing=failing, printed=f"{verdict}: stack dev.").summary
