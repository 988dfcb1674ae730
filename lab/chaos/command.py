"""Injects faults into the prod stack under load: `make chaos [ONLY=network-cut,redis-kill]`.

It starts prod with highAvailability, prints a table, and rewrites .lab/chaos.json after each fault as a list of
``lab.chaos.result.FaultResult``. It exits with 1 if a scan or reward was lost or duplicated, or if the stack did not
recover.
"""

import json
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import asdict

import httpx

from app import topology
from eco2._base.console import say
from eco2._base.paths import Checkout, read_environment
from lab.chaos.faults import FAULTS, LONG, SHORT
from lab.chaos.measuring import FaultRun, run_fault, wait_for_final_results
from lab.chaos.result import FaultResult, format_table, list_remarks
from lab.clients.apis import BrokerApi, ModelControl
from lab.clients.brokers import connect_management_api
from lab.clients.health import Lab
from lab.clients.shell import ROOT, Shell

RESULTS = Checkout.locate_current().scratch / "chaos.json"
HIGH_AVAILABILITY = {"highAvailability": "true", "backupUrl": "s3://backups/eco2"}


def select_faults(only: str) -> list[str]:
    names = [name for name in only.split(",") if name] or list(FAULTS)
    if unknown := set(names) - set(FAULTS):
        sys.exit(f"no such fault: {', '.join(sorted(unknown))}; choose from {', '.join(FAULTS)}")
    return names


def bring_up() -> None:
    settings = (f"--set={key}={value}" for key, value in HIGH_AVAILABILITY.items())
    up = subprocess.run(
        [sys.executable, "-m", "eco2._cli.main", "lab", "up", "--stack=prod", *settings], cwd=ROOT, check=False
    )
    if up.returncode:
        down = Checkout.locate_current().command("lab down")
        sys.exit(f"prod did not start with highAvailability. If it runs without that setting, run `{down}` first.")


def run_chaos_tests(only: str, rate: float, short: bool) -> int:
    names = select_faults(only)
    if not 0 < rate <= 50:
        sys.exit("--rate must be above 0 and at most 50 scans per second, because the clients share the machine")
    bring_up()
    trials: list[FaultRun] = []
    results: list[FaultResult] = []
    with ExitStack() as closing:
        lab, model = create_lab_clients(closing)
        lab.wait_until_healthy()
        for name in names:
            say(f"{name} ...")
            trials.append(run_fault(name, lab, model, SHORT if short else LONG, rate))
            results.append(trials[-1].result())
            for remark in list_remarks(results[-1]):
                say(f"  {remark}")
            write_results(results)
        # Count again: late rewards may have arrived, and later faults must not have removed earlier rewards.
        results = wait_for_final_results(*trials)
    write_results(results)
    say(f"\n{format_table(results)}")
    failed = [result for result in results if not result.has_passed]
    for result in failed:
        say("\n  ".join([f"\n{result.fault} did not pass.", *list_remarks(result)]))
    return 1 if failed else 0


def write_results(results: list[FaultResult]) -> None:
    RESULTS.write_text(json.dumps([asdict(result) for result in results], indent=1) + "\n")


def create_lab_clients(closing: ExitStack) -> tuple[Lab, ModelControl]:
    """Return the same clients of the lab and its model that the cluster tests use."""
    shell = Shell(read_environment())

    def open_http_client(url: str) -> httpx.Client:
        return closing.enter_context(httpx.Client(base_url=url, timeout=30))

    broker = BrokerApi(closing.enter_context(connect_management_api(shell)), topology.VHOST)
    model = ModelControl(open_http_client(f"http://{shell.get_cluster_ip('model', 'model')}:8000"))
    return Lab(shell, open_http_client(shell.environment["API_URL"]), broker), model
