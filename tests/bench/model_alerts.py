"""Evaluates this checkout's alerts about the model with promtool, on metrics that real workers have reported."""

import re
import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import httpx
import yaml

from infra.library.monitoring.rules import build_rule_groups
from infra.library.monitoring.targets import INTERVAL_SECONDS
from infra.services.monitoring.alerts import MODEL
from tests.common.infra.alert_cases import PROMTOOL
from tests.containers.support.local_services import LocalService

Scrape = dict[str, str]
"""The value of each series at one time."""

_SAMPLE = re.compile(r"^(scan_model_\w+)\{(.*)\} (\S+)$", re.MULTILINE)
_WAITS = re.compile(r'^scan_tasks_ended_total\{end="told_to_wait".* (\S+)$', re.MULTILINE)
_FIRST_FIRING = f'min by (alertname) (min_over_time(timestamp(ALERTS{{alertstate="firing"}})[1h:{INTERVAL_SECONDS}s]))'


def scrape(workers: Sequence[LocalService], seconds: int) -> list[Scrape]:
    """Reads the workers' metrics about the model for this long, as often as Prometheus does."""
    scrapes = []
    start = time.monotonic()
    with httpx.Client(timeout=INTERVAL_SECONDS) as http:
        for offset in range(0, seconds + 1, INTERVAL_SECONDS):
            time.sleep(max(0, start + offset - time.monotonic()))
            scrapes.append(
                {
                    f'{name}{{{labels},instance="{worker.url}"}}': value
                    for worker in workers
                    for name, labels, value in _SAMPLE.findall(http.get(f"{worker.url}/metrics").text)
                }
            )
    return scrapes


def count_waits(worker: LocalService) -> float:
    """Returns how often the worker has told a step to wait, with or without a call."""
    return sum(map(float, _WAITS.findall(httpx.get(f"{worker.url}/metrics", timeout=120).text)))


def describe_alerts(scrapes: Sequence[Scrape]) -> str:
    """Says when each alert first fires. promtool is told to expect none, so that it prints those that do."""
    series = [
        {"series": name, "values": " ".join(values.get(name, "_") for values in scrapes)}
        for name in set().union(*scrapes)
    ]
    interval = f"{INTERVAL_SECONDS}s"
    query = {"expr": _FIRST_FIRING, "eval_time": f"{(len(scrapes) - 1) * INTERVAL_SECONDS}s", "exp_samples": []}
    test = {"interval": interval, "input_series": series, "promql_expr_test": [query]}
    with tempfile.TemporaryDirectory() as folder:
        rules, tests = Path(folder, "rules.yaml"), Path(folder, "tests.yaml")
        rules.write_text(yaml.safe_dump(build_rule_groups({"model": MODEL}, "")))
        tests.write_text(yaml.safe_dump({"rule_files": [str(rules)], "evaluation_interval": interval, "tests": [test]}))
        result = subprocess.run([PROMTOOL, "test", "rules", tests], capture_output=True, text=True, check=False)
    output = result.stdout + result.stderr
    fired = re.findall(r'\{alertname="(\w+)"\} ([\d.E+]+)', output)
    assert fired or result.returncode == 0, output
    return ", ".join(f"{name} after {float(seconds):.0f} s" for name, seconds in fired) or "no alert"
