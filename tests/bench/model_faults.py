"""Measures how scans recover from a model's faults: ``python -m tests.bench.model_faults [COMMIT]``.

The cases run in real time, in three rounds of up to eight minutes. Each has its own scripted model, vhost, Redis and
API, and two workers from the commit. The API and the workers run on this machine. Times count from the first scan.
The cases about alerts need promtool, which ``make privileged-tools`` installs.
"""

import argparse
import math
import re
import sys
import tempfile
import time
import zlib
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from io import StringIO
from itertools import pairwise
from pathlib import Path

import httpx
import yaml

from app import topology
from tests.bench.model_alerts import count_waits, describe_alerts, scrape
from tests.common.clients import ROOT, Broker, Scans, wait_for
from tests.common.releases import Release
from tests.common.rewards import CAN
from tests.containers.support.application import API, APP_SERVICES, GATEWAY, WEBHOOKS, WORKER, Application
from tests.containers.support.fragile_model import CRASHES, ERRS, HARMLESS, REFUSAL, FragileModel, Front
from tests.containers.support.local_services import LocalService, run_locally

LIMIT_SECONDS = 300
"""A scan that has not ended by this time, or half of it after the last fault or upload, counts as unfinished."""

_LANES = 11
"""The cases that run side by side. An application has no ports for many more."""
_STARTING_LANES = 4
_ALERT_SECONDS = 390
_DEAD_VISION = topology.dead_letter_queue(topology.VISION.queue)


@dataclass
class Lane:
    """The services and scans of one case."""

    model: FragileModel
    scans: Scans
    count_dead_letters: Callable[[], int]
    workers: list[LocalService]
    ids: list[str] = field(default_factory=list)
    start: float = 0
    seconds: float = 0

    def submit(self, count: int, kind: str = HARMLESS) -> None:
        self.start = self.start or time.monotonic()
        for _ in range(count):
            response = self.scans.post_url(CAN, user_input=f"scan-{kind}-{len(self.ids)}", language="en")
            self.ids.append(response.raise_for_status().json()["task_id"])

    def wait_for_call(self) -> None:
        wait_for("a call", self.model.list_running, LIMIT_SECONDS, every_seconds=0.1)

    def finish(self, selection: slice = slice(None)) -> str:
        """Waits for the scans, and describes how they have ended."""
        deadline = max(self.start + LIMIT_SECONDS, time.monotonic() + LIMIT_SECONDS / 2)
        for task_id in self.ids[selection]:
            while self._read_end(task_id) == "unfinished" and time.monotonic() < deadline:
                time.sleep(0.5)
        self.seconds = time.monotonic() - self.start
        ends = Counter(map(self._read_end, self.ids[selection]))
        return f"{', '.join(f'{count} {end}' for end, count in ends.most_common())} after {self.seconds:.0f} s"

    def has_logged(self, *texts: str) -> bool:
        """Returns whether one line of a worker's log has all these texts."""
        lines = (line for worker in self.workers for line in worker.log.splitlines())
        return any(all(text in line for text in texts) for line in lines)

    def _read_end(self, task_id: str) -> str:
        state = self.scans.status(task_id)
        return {"completed": "completed", "failed": (state["error"] or {}).get("code")}.get(
            state["status"], "unfinished"
        )


def crash_on_one_photo(lane: Lane, front: Front = Front.HTTP_PROXY) -> str:
    lane.model.reset(front, call_seconds=5, restart_seconds=10)
    for count, kind in ((5, HARMLESS), (1, CRASHES), (5, HARMLESS)):
        lane.submit(count, kind)
    return f"{lane.finish()}, {lane.model.crashes} crashes"


def stay_down(lane: Lane, *, has_proxy: bool) -> str:
    lane.model.reset(Front.HTTP_PROXY if has_proxy else Front.NOTHING, call_seconds=5)
    lane.submit(5)
    lane.wait_for_call()
    with ExitStack() as stack:
        if has_proxy:
            lane.model.crash(180)
        else:
            stack.enter_context(lane.model.stopped())
        for _ in range(18):
            lane.submit(1)
            time.sleep(10)
    return lane.finish()


def limit_rate(lane: Lane) -> str:
    lane.model.reset(Front.HTTP_PROXY, call_seconds=0.5, probe_seconds=0, calls_per_second=1)
    lane.submit(1)
    lane.wait_for_call()
    lane.model.crash(0)
    return f"{lane.finish()}, {lane.model.count_calls('')} probes"


def answer_slowly(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=36, probe_seconds=36)
    lane.submit(1)
    lane.wait_for_call()
    lane.model.crash(0)
    return f"{lane.finish()}, {sum(worker.log.count('no answer within') for worker in lane.workers)} timeouts"


def restart(lane: Lane, *, scans: int, times: int = 2) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=10, probe_seconds=1, restart_seconds=5)
    lane.submit(scans)
    for _ in range(times):
        lane.wait_for_call()
        time.sleep(5)
        lane.model.crash()
        time.sleep(1)
    return lane.finish()


def fail_at_random(lane: Lane) -> str:
    """Sends 1,000 scans, 5 per second if the machine keeps up."""
    lane.model.reset(Front.HTTP_PROXY, call_seconds=5, probe_seconds=0.5, error_share=0.1)
    for number in range(1000):
        lane.submit(1)
        time.sleep(max(0, lane.start + number / 5 - time.monotonic()))
    ends = lane.finish()
    steps = defaultdict(list)
    for call in lane.model.calls:
        if call.scan:
            steps[call.scan, call.form].append(call)
    pause = max(after.start - before.end for calls in steps.values() for before, after in pairwise(calls))
    return f"{ends}, at most {pause:.0f} s between a step's calls"


def refuse_at_random(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, error_share=0.3, error_status=503)
    lane.submit(40)
    ends = lane.finish()
    return f"{ends}, {len(lane.model.calls)} calls, {sum(map(count_waits, lane.workers)):.0f} waits"


def limit_slots(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=5, slots=4)
    lane.submit(40)
    ends = lane.finish()
    busy = sum(call.end - call.start for call in lane.model.calls) / (4 * lane.seconds)
    return f"{ends}, {busy:.0%} busy, {lane.model.refused} refusals"


def refuse_everything(lane: Lane, *, statuses: tuple[int, ...]) -> str:
    """Each status lasts for a second, in turn."""
    lane.model.reset(Front.NOTHING, call_seconds=5)
    for second in range(180):
        lane.model.refuse(statuses[second % len(statuses)], math.inf)
        if second % 10 == 0:
            lane.submit(1)
        time.sleep(1)
    lane.model.refuse(0, seconds=0)
    return f"{lane.finish()}, {lane.model.refused} refusals"


def fail_one_call(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=5, probe_seconds=1, first_errors=1)
    lane.submit(1)
    ends = lane.finish()
    failed, repeated, _ = (call for call in lane.model.calls if call.scan)
    return f"{ends}, {repeated.start - failed.end:.1f} s before the repeat, with probes of 1 s"


def fail_one_photo(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=3, probe_seconds=1)
    lane.submit(1, ERRS)
    lane.submit(10)
    ends = f"{lane.finish(slice(1, None))}, {lane.finish(slice(1))}"
    dead_letters = wait_for("the dead letter", lane.count_dead_letters)
    return f"{ends}, {lane.model.count_calls(f'scan-{ERRS}-0')} calls, {dead_letters} dead letter"


def answer_nobody(lane: Lane, *, status: int) -> str:
    lane.model.refuse(status, math.inf)
    lane.submit(5)
    alerts = describe_alerts(scrape(lane.workers, _ALERT_SECONDS))
    is_found = lane.has_logged("answers no calls", REFUSAL)
    return f"{alerts}, and the runbook {'finds' if is_found else 'does not find'} the message"


def saturate(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, call_seconds=20, slots=1)
    lane.submit(20)
    alerts = describe_alerts(scrape(lane.workers, _ALERT_SECONDS))
    return f"{alerts}, {len(lane.model.calls)} calls, {lane.model.refused} refusals"


def crash_replicas(lane: Lane, *, front: Front) -> str:
    lane.model.reset(front, call_seconds=2, replicas=2, restart_seconds=10)
    lane.submit(1, CRASHES)
    return f"{lane.finish()}, {lane.model.crashes} crashes"


def stream_by_default(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, streams_by_default=True)
    lane.submit(20)
    return f"{lane.finish()}, {len(lane.model.calls)} billed calls"


def answer_unparsably(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, trailer=b"\n\ndata: [DONE]\n\n")
    lane.submit(20)
    ends = lane.finish()
    is_named = lane.has_logged("not a chat completion", "trailing characters")
    return f"{ends}, {len(lane.model.calls)} billed calls, and the log {'names' if is_named else 'lacks'} the cause"


def fail_most_calls(lane: Lane) -> str:
    lane.model.reset(Front.NOTHING, error_share=0.75, error_status=500)
    lane.submit(30)
    ends = lane.finish()
    errors = filter(None, (lane.scans.status(task_id)["error"] for task_id in lane.ids))
    return f"{ends}, {sum('Try again' not in error['message'] for error in errors)} messages that advise no retry"


CASES: dict[str, Callable[[Lane], str]] = {
    "crashes on one photo of 11": crash_on_one_photo,
    "is down for 3 minutes": partial(stay_down, has_proxy=False),
    "is down for 3 minutes behind a proxy": partial(stay_down, has_proxy=True),
    "allows one request per second, and answers one 502": limit_rate,
    "takes 60% of the timeout, and drops one call": answer_slowly,
    "restarts twice under 16 calls of 10 s": partial(restart, scans=16),
    "restarts twice under 100 calls of 10 s": partial(restart, scans=100),
    "restarts three times under 16 calls of 10 s": partial(restart, scans=16, times=3),
    "answers 10% of calls with 502": fail_at_random,
    "answers 30% of calls with 503": refuse_at_random,
    "has 4 slots, and answers 429 above them": limit_slots,
    "crashes on one photo of 11, which a proxy reports as 500": partial(crash_on_one_photo, front=Front.VAGUE_PROXY),
    **{
        f"answers everything with {status} for 3 minutes": partial(refuse_everything, statuses=(status,))
        for status in (400, 408, 424, 498, 500)
    },
    "answers everything with 500, 502 and 408 in turn": partial(refuse_everything, statuses=(500, 502, 408)),
    "answers one call with 500": fail_one_call,
    "always answers one photo of 11 with 500": fail_one_photo,
    "keeps answering 429, which must alert": partial(answer_nobody, status=429),
    "keeps answering 500, which must alert": partial(answer_nobody, status=500),
    "is saturated by an import, which must not alert": saturate,
    "has two vLLM replicas, which one photo crashes": partial(crash_replicas, front=Front.VLLM),
    "has two replicas, whose crashes a proxy reports as 500": partial(crash_replicas, front=Front.VAGUE_PROXY),
    "streams unless it is told not to": stream_by_default,
    "answers with 200 and output that cannot be parsed": answer_unparsably,
    "answers 75% of calls with 500": fail_most_calls,
}


def copy_vhost(broker: Broker, name: str) -> None:
    """Creates a vhost with the application's permissions, and the queues that scans use."""
    definitions = broker.http.get(f"/api/definitions/{topology.VHOST}").raise_for_status().json()
    queues = {retry.name for retry in topology.VISION.delays}
    queues |= {queue["name"] for queue in definitions["queues"] if "scan." in queue["name"]}
    definitions["queues"] = [queue for queue in definitions["queues"] if queue["name"] in queues]
    definitions["bindings"] = [binding for binding in definitions["bindings"] if binding["destination"] in queues]
    broker.http.put(f"/api/vhosts/{name}").raise_for_status()
    for permission in broker.everywhere("permissions"):
        if permission["vhost"] == topology.VHOST:
            broker.http.put(f"/api/permissions/{name}/{permission['user']}", json=permission).raise_for_status()
    broker.http.post(f"/api/definitions/{name}", json=definitions, timeout=120).raise_for_status()


@contextmanager
def open_lane(application: Application, roots: list[Path], redis_port: int) -> Iterator[Lane]:
    vhost = f"lane-{redis_port}"
    with ExitStack() as stack:
        stand_in = stack.enter_context(httpx.Client(base_url=application.url("model", 8000), timeout=30))
        model = stack.enter_context(FragileModel(stand_in))
        run = partial(run_locally, application, RABBITMQ_VHOST=vhost, REDIS_PORT=str(redis_port))
        api = stack.enter_context(run(API, ROOT, "app.api"))
        workers = [stack.enter_context(run(WORKER, root, MODEL_BASE_URL=model.url)) for root in roots]
        for worker in workers:
            stack.callback(worker.process.kill)
        scans = Scans(stack.enter_context(httpx.Client(base_url=api.url, timeout=30)))
        broker = Broker(application.broker.http, vhost)
        yield Lane(model, scans, lambda: len(broker.messages(_DEAD_VISION)), workers)


def measure(roots: list[Path], name: str, cases: list[str]) -> None:
    redis = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]["redis"]
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        application = stack.enter_context(Application(name, folder, for_tests=False))
        application.stop(GATEWAY, WEBHOOKS, *APP_SERVICES[1:], "postgres")
        application.model.call_control_api(vision_seconds=0, answer_seconds=0)
        application.spare_ports = iter(list(application.spare_ports))  # Threads cannot share a generator.
        ports = [next(application.spare_ports) for _ in cases]
        redis |= {"volumes": ["files:/etc/eco2:ro"], "depends_on": []}
        stores = {f"redis-{port}": redis | {"ports": [f"127.0.0.1:{port}:6379"]} for port in ports}
        stack.enter_context(application.extra_services(stores))
        for port in ports:
            copy_vhost(application.broker, f"lane-{port}")
        stack.enter_context(redirect_stdout(StringIO()))  # The services print their logs when they stop.
        closers = [stack.enter_context(ExitStack()) for _ in ports]

        def start(closer: ExitStack, port: int) -> Lane:
            return closer.enter_context(open_lane(application, roots, port))

        def run_case(case: str, lane: Lane, closer: ExitStack) -> None:
            with closer:
                print(f"The model {case}: {CASES[case](lane)}", file=sys.__stdout__, flush=True)

        with ThreadPoolExecutor(_STARTING_LANES) as threads:
            lanes = list(threads.map(start, closers, ports))
        with ThreadPoolExecutor(len(cases)) as threads:
            list(threads.map(run_case, cases, lanes, closers))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.model_faults", description=__doc__)
    parser.add_argument("commit", nargs="?", help="any name that git knows (default: this checkout)")
    parser.add_argument("--beside", metavar="COMMIT", help="take the second worker from this commit")
    parser.add_argument("--only", default="", metavar="REGEX", help="run only the cases whose name matches")
    arguments = parser.parse_args()
    releases = [commit and Release(commit) for commit in (arguments.commit, arguments.beside or arguments.commit)]
    cases = [case for case in CASES if re.search(arguments.only, case)]
    name = f"eco2-faults-{zlib.crc32(repr(releases).encode()):08x}"
    for first in range(0, len(cases), _LANES):
        measure([release.root if release else ROOT for release in releases], name, cases[first : first + _LANES])


if __name__ == "__main__":
    main()
