"""Supports the GitHub workflows: it reports a step's outcome and output, and keeps deployments in order.

It needs only the standard library, so that it also works when the job's setup has failed.

The order covers only the workflow's own runs. It misses a deleted run, and an update from another machine.
"""

import html
import itertools
import json
import os
import re
import time
import urllib.request
from collections.abc import Iterator
from http.client import HTTPException
from pathlib import Path
from typing import Any

from eco2._base.console import say
from eco2._base.errors import CliError

OUTCOMES = {
    "success": "passed",
    "failure": "failed",
    "cancelled": "was cancelled",
    "skipped": "did not run, because an earlier step failed",
}
CREDENTIALS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "ACTIONS_ID_TOKEN_REQUEST_TOKEN")
"""GitHub masks these in logs, but not in comments. Pulumi masks the stack's secrets itself."""
OUTPUT_CHARACTERS = 60_000
"""A comment can have 65,536 characters."""
AUTHOR = "github-actions[bot]"
PAGE_SIZE = 100
WAIT_MINUTES = 30
"""The longest wait for an older update. The rest of the job's time is reserved for its own update."""
POLL_SECONDS = 15
_NOT_STARTED = ("requested", "waiting", "pending", "queued")
_REPORT_VERDICT = re.compile(r"^(No changes|OK|Review carefully|Blocked): ", re.MULTILINE)


def publish_report(title: str, outcome: str, output: Path | None) -> None:
    """Writes the job's summary and, if PULL_REQUEST has a number, a comment.

    Raises ``CliError`` outside GitHub Actions, or if GitHub rejects the comment.
    """
    _require_variables("GITHUB_STEP_SUMMARY", *(["GH_TOKEN"] if os.environ.get("PULL_REQUEST") else []))
    marker = f"<!-- {html.escape(title)} -->"
    text = "" if output is None else output.read_text(encoding="utf-8", errors="replace")
    heading = f"<h3>{html.escape(format_heading(title, outcome, text))}</h3>"
    report = f"{marker}\n{heading}\n\n{run_links()}\n\n{format_output_tail(text)}\n"
    with Path(os.environ["GITHUB_STEP_SUMMARY"]).open("a", encoding="utf-8") as summary:
        summary.write(report)
    if number := os.environ.get("PULL_REQUEST"):
        try:
            upsert_comment(number, marker, report)
        except OSError as error:
            raise CliError(
                f"Could not comment on pull request {number}: {error}. Read the report in the job's summary."
            ) from None


def format_heading(title: str, outcome: str, output: str) -> str:
    """Names a change report's verdict, unless the step has failed for a reason that the verdict does not give."""
    match = _REPORT_VERDICT.search(output)
    if match and (outcome == "success" or (outcome, match[1]) == ("failure", "Blocked")):
        return f"{title}: {match[1]}"
    return f"{title} {OUTCOMES[outcome]}"


def run_links() -> str:
    run = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}".format_map(os.environ)
    return f"Commit {os.environ.get('COMMIT') or os.environ['GITHUB_SHA']}, [full log]({run})"


def format_output_tail(text: str) -> str:
    """Returns the output as HTML that shows it literally. A report's risks come first, and Pulumi's errors last."""
    if not text:
        return ""
    for secret in filter(None, map(os.environ.get, CREDENTIALS)):
        text = text.replace(secret, "***")
    text = html.escape(text, quote=False)
    if len(text) > OUTPUT_CHARACTERS:
        half = OUTPUT_CHARACTERS // 2
        text = f"{text[:half]}\n\n[The middle is omitted. See the full log.]\n\n{text[-half:]}"
    return f"<pre>\n{text}</pre>"


def upsert_comment(number: str, marker: str, report: str) -> None:
    """Replaces the workflow's earlier comment that starts with the marker, or adds the first one."""
    for earlier in _read_pages(f"issues/{number}/comments"):
        if (earlier["user"] or {}).get("login") == AUTHOR and earlier["body"].startswith(marker):
            call_github("PATCH", f"issues/comments/{earlier['id']}", report)
            return
    call_github("POST", f"issues/{number}/comments", report)


def wait_for_turn(job_name: str) -> None:
    """Waits until no older run of this workflow is running the job.

    Raises ``CliError`` if a newer run has started the job, or if GitHub cannot tell. One look at the other runs is
    enough, because this job is already visible to them: an older one that starts later stops, and a newer one waits.
    """
    _require_variables("GITHUB_RUN_ID", "GH_TOKEN")
    try:
        older, newer = _list_other_runs(job_name)
        for run in newer:
            if any(map(_has_started, _list_jobs(run, job_name))):
                raise CliError(
                    f"A newer run has already started '{job_name}', so this run deploys nothing. "
                    f"If that run has failed, re-run it or merge a fix: {run['html_url']}"
                )
        deadline = time.monotonic() + WAIT_MINUTES * 60
        for run in (run for run in older if run["status"] != "completed"):
            while _is_running(run, job_name):
                if time.monotonic() >= deadline:
                    raise CliError(
                        f"An older run is still running '{job_name}' after {WAIT_MINUTES} minutes, so nothing was "
                        f"deployed. Re-run this job when it has finished: {run['html_url']}"
                    )
                say(f"Waiting for an older run to finish '{job_name}': {run['html_url']}")
                time.sleep(POLL_SECONDS)
    except (OSError, HTTPException, json.JSONDecodeError) as error:
        raise CliError(
            f"Could not read the other runs, so nothing was deployed: {error}. "
            "Check that the job has the permissions `actions: read` and `contents: read`, and re-run it."
        ) from None


def _list_other_runs(job_name: str) -> tuple[list[Any], list[Any]]:
    """Returns the older and the newer runs. The branch's history decides, and for one commit the run's number."""
    own = call_github("GET", f"actions/runs/{os.environ['GITHUB_RUN_ID']}")
    if not _is_running(own, job_name):
        raise CliError(f"GitHub lists no running job '{job_name}' in this run. Check the job's name, and re-run it.")
    # A filter would use GitHub's search, which returns at most 1,000 runs.
    runs = {run["id"]: run for run in _read_pages(f"actions/workflows/{own['workflow_id']}/runs", "workflow_runs")}
    if runs.pop(own["id"], None) is None:
        raise CliError("GitHub's list of runs lacks this run, so it may also lack a newer one. Re-run this job.")
    commit, branch = own["head_sha"], own["head_branch"]
    comparison = f"compare/{commit}...{branch}"
    if call_github("GET", f"{comparison}?per_page=1")["status"] not in ("identical", "ahead"):
        raise CliError(f"The commit {commit} is no longer on {branch}, so nothing was deployed. Start a new run.")
    later_commits = {later["sha"] for later in _read_pages(comparison, "commits")}
    older: list[Any] = []
    newer: list[Any] = []
    for run in runs.values():
        is_later_run_of_commit = run["head_sha"] == commit and run["run_number"] > own["run_number"]
        (newer if run["head_sha"] in later_commits or is_later_run_of_commit else older).append(run)
    return older, newer


def _list_jobs(run: Any, name: str) -> list[Any]:
    """Returns the job in each attempt of the run. GitHub prefixes a reusable workflow's job with its caller's name."""
    jobs = _read_pages(f"actions/runs/{run['id']}/jobs", "jobs", query="filter=all&")
    return [job for job in jobs if job["name"].rpartition(" / ")[2] == name]


def _has_started(job: Any) -> bool:
    """Returns whether the job has had a runner. One that was rejected, or cancelled while it waited, has not."""
    if job["status"] == "completed":
        return bool(job["conclusion"] == "success" or job["runner_name"] or job.get("steps"))
    return job["status"] not in _NOT_STARTED


def _is_running(run: Any, job_name: str) -> bool:
    return any(job["status"] != "completed" and _has_started(job) for job in _list_jobs(run, job_name))


def _require_variables(*names: str) -> None:
    if missing := [name for name in names if not os.environ.get(name)]:
        raise CliError(f"{missing[0]} is not set. Run this command in GitHub Actions: see docs/how-to/ci-and-gitops.md")


def _read_pages(path: str, key: str = "", *, query: str = "") -> Iterator[Any]:
    """Yields the items of a list. ``key`` names the list if the response is an object."""
    for page in itertools.count(1):
        response = call_github("GET", f"{path}?{query}per_page={PAGE_SIZE}&page={page}")
        items = response[key] if key else response
        yield from items
        if len(items) < PAGE_SIZE:
            return


def call_github(method: str, path: str, body: str | None = None) -> Any:
    request = urllib.request.Request(
        f"{os.environ['GITHUB_API_URL']}/repos/{os.environ['GITHUB_REPOSITORY']}/{path}",
        method=method,
        data=None if body is None else json.dumps({"body": body}).encode(),
        headers={"Authorization": f"Bearer {os.environ['GH_TOKEN']}", "Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)
