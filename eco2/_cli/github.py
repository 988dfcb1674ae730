"""Reports a step's outcome and output in the job's summary and, if PULL_REQUEST has a number, in a comment.

It needs only the standard library, so that it also works when the job's setup has failed.
"""

import html
import itertools
import json
import os
import re
import urllib.request
from pathlib import Path
from typing import Any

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
_REPORT_VERDICT = re.compile(r"^(No changes|OK|Review carefully|Blocked): ", re.MULTILINE)


def publish_report(title: str, outcome: str, output: Path | None) -> None:
    """Raises ``CliError`` outside GitHub Actions, or if GitHub rejects the comment."""
    needed = ("GITHUB_STEP_SUMMARY", *(["GH_TOKEN"] if os.environ.get("PULL_REQUEST") else []))
    if missing := [name for name in needed if not os.environ.get(name)]:
        raise CliError(f"{missing[0]} is not set. Run this command in GitHub Actions: see docs/how-to/ci-and-gitops.md")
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
    for page in itertools.count(1):
        comments = call_github("GET", f"issues/{number}/comments?per_page={PAGE_SIZE}&page={page}")
        for earlier in comments:
            if (earlier["user"] or {}).get("login") == AUTHOR and earlier["body"].startswith(marker):
                call_github("PATCH", f"issues/comments/{earlier['id']}", report)
                return
        if len(comments) < PAGE_SIZE:
            break
    call_github("POST", f"issues/{number}/comments", report)


def call_github(method: str, path: str, body: str | None = None) -> Any:
    request = urllib.request.Request(
        f"{os.environ['GITHUB_API_URL']}/repos/{os.environ['GITHUB_REPOSITORY']}/{path}",
        method=method,
        data=None if body is None else json.dumps({"body": body}).encode(),
        headers={"Authorization": f"Bearer {os.environ['GH_TOKEN']}", "Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)
