"""Merges changes, and runs the steps of the GitHub workflows against the lab and a registry.

Only the actions, GitHub's API and the programs `aws` and `gh` are missing. Podman stands in for Docker.
"""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

import pytest

from lab.kubernetes.nodes import REGISTRY
from tests.cluster.new_user import LAB_FLAGS, ManifestServer, NewUser, create_new_user, empty_lab, shared_folder
from tests.common.checkout import copy_checkout
from tests.common.clients import wait_for
from tests.common.workflow_runner import MERGE, GitHub, Runner, serve_github, write_programs
from tests.preview.repository import COMMIT, Repository

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

STAND_INS = {
    "aws": 'case $1 in eks) [ "$6" = "$(kubectl config current-context)" ] ;; *) echo 123456789012 ;; esac',
    "gh": "echo allow-data-loss=false",
    "docker": '[ "$1" = login ] && cat >/dev/null || exec podman "$@"',
}
ECO2_TASK = """
COUNT_TASK = Task(
    name="words.count",
    exchange=CELERY.name,
    queue="words.count",
    ladder=(),
    worker="count-worker",
    message_ttl=_REWARD_TTL,
)
TASKS = (*CHAIN, WEBHOOK_TASK, COUNT_TASK)
"""
ECO2_CODE = """

@app.task(name="words.count")
def count_words(text: str) -> None:
    print(f"counted {len(text.split())} words")
"""
ECO2_WORKER = """
from infra.services.app_service import AppService, OnPlatform, service_args
from infra.services.platform import redis_env

place = OnPlatform(namespace=SCAN, platform=platform)
secrets = [platform.redis.password]
args = service_args(place, SCAN, "count-worker", config.rewards, env=redis_env(platform), secrets=secrets)
AppService("count-worker", args, after(scan))
"""
SHOP_CODE = """

@app.task(queue="mail")
def greet(name):
    return f"Hello, {name}"
"""


@dataclass
class Team:
    """Its repository is also the checkout on a laptop."""

    user: NewUser
    github: GitHub
    activation: str = "true"

    @property
    def repository(self) -> Repository:
        return Repository(self.user.package.folder)

    def run(self, command: str, *, fails: bool = False) -> str:
        done = self.user.run_shell(f"{self.activation} && {command}", check=False)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr * fails

    @cached_property
    def _runner(self) -> Runner:
        variables = dict(line.split("=", 1) for line in self.user.run_shell("env -0").stdout.split("\0") if line)
        base = self.repository.folder.parent
        variables["PATH"] = f"{write_programs(base / 'stand-ins', **STAND_INS)}:{variables['PATH']}"
        return Runner(self.github, base, variables)

    def start_workflow(self, name: str, *only: str) -> Iterator[str]:
        """Yields the summary of each job, and runs the next job only on request."""
        context = MERGE | {"vars.PULUMI_BACKEND_URL": self._runner.variables["PULUMI_BACKEND_URL"]}
        for _, job in self._runner.run_workflow(name, context, only):
            sys.stdout.write(job.log)
            assert job.passed
            yield job.summary

    def merge(self, workflow: str) -> Iterator[str]:
        self.run(COMMIT)
        return self.start_workflow(workflow)

    def read_images(self, namespace: str) -> set[str]:
        images = self.run(f"kubectl get deployments -n {namespace} --output='jsonpath={{..containers[0].image}}'")
        return {image for image in images.split() if image.startswith(f"{REGISTRY}/own/")}

    def read_versions(self) -> str:
        """Returns a text that changes if any workload gets a new pod template, or if a Job runs again."""
        fields = "{range .items[*]}{.metadata.uid} {.metadata.generation} {end}"
        return self.run(f"kubectl get deployments,statefulsets,jobs --all-namespaces --output='jsonpath={fields}'")


@pytest.fixture
def user():
    with shared_folder() as folder, empty_lab(folder), ManifestServer() as releases:
        yield create_new_user(folder, releases)


@pytest.fixture
def github(user: NewUser) -> Iterator[GitHub]:
    with serve_github(user.package.folder) as server:
        yield server


def test_checkout_ships_a_merged_task_with_its_queue_and_worker(user: NewUser, github: GitHub) -> None:
    team = Team(user, github, "source .venv/bin/activate")
    repository = team.repository
    copy_checkout(repository.folder)
    user.run_shell("git init --quiet && make install")
    team.run(f"echo any-key | eco2 setup --stack dev --yes --registry {REGISTRY}/own {user.image_flags()} {LAB_FLAGS}")
    next(team.merge("deploy.yml"))
    [first] = team.read_images("scan")

    repository.edit("app/topology.py", "TASKS = (*CHAIN, WEBHOOK_TASK)\n", ECO2_TASK)
    worker = 'celery_worker("count-worker", uses=(Server.REDIS,)),'
    repository.edit("app/topology.py", "ALL_SERVICES = (", f"ALL_SERVICES = ({worker}")
    repository.append("app/tasks.py", ECO2_CODE)
    repository.append("stacks/__main__.py", ECO2_WORKER)
    next(team.merge("deploy.yml"))
    [second] = team.read_images("scan")
    assert second != first
    team.run("kubectl exec -n scan deployment/reward-worker -- celery -A app call words.count --args '[\"a b c\"]'")
    logs = "kubectl logs -n scan deployment/count-worker"
    wait_for("the new task to run", lambda: "counted 3 words" in team.run(logs), 120, every_seconds=2)

    versions = team.read_versions()
    repository.append("docs/how-to/operations.md", "A new sentence.")
    assert "Deploy of dev: No changes" in next(team.merge("deploy.yml"))
    assert "Drift of dev: No changes" in next(team.start_workflow("drift.yml"))
    team.run("pulumi up --stack dev --yes --skip-preview")
    assert team.read_images("scan") == {second}
    assert team.read_versions() == versions


def test_project_promotes_the_digest_of_dev_to_prod(user: NewUser, github: GitHub) -> None:
    team = Team(user, github)
    repository = team.repository
    team.run("git init --quiet && eco2 init --example celery")
    # This lab has one node, so prod gets the sizes and the policies of dev.
    team.run("cp Pulumi.dev.yaml Pulumi.prod.yaml && cp policies/dev.json policies/prod.json")
    flags = f"--registry {REGISTRY}/own {user.image_flags('postgres', 'prometheus', 'gateway')}"
    for stack in ("dev", "prod"):
        team.run(f"eco2 setup --stack {stack} --yes --encrypted-storage yes {flags}")
    list(team.merge("eco2-deploy.yml"))
    [first] = team.read_images("shop-prod")

    repository.append("app/tasks.py", SHOP_CODE)
    repository.edit("stacks/__main__.py", "workers={", 'workers={"mail": Worker(queues=["mail"], cpu="50m"),')
    jobs = team.merge("eco2-deploy.yml")
    assert "Deploy of dev: OK" in next(jobs)
    [second] = team.read_images("shop")
    assert re.search(r"(?s)Preview of prod: OK.*Pods that restart", next(jobs))
    assert team.read_images("shop-prod") == {first} != {second}, "prod has changed before its approval"
    assert "Deploy of prod: OK" in next(jobs)
    assert team.read_images("shop-prod") == {second}
    send = "from app.tasks import greet; print(greet.delay('prod').get(60))"
    assert "Hello, prod" in team.run(f'eco2 exec --stack prod -- python -c "{send}"')

    versions = team.read_versions()
    repository.write("README.md", "# Shop")
    assert [": No changes</h3>" in summary for summary in team.merge("eco2-deploy.yml")] == [True] * 3
    assert "Drift of prod: No changes" in next(team.start_workflow("eco2-drift.yml", "look prod"))
    for _ in range(2):
        team.run("pulumi up --stack prod --yes --skip-preview")
        assert team.read_images("shop-prod") == {second}
    assert "return to the image of an earlier release" in team.run(
        f"eco2 deploy --stack prod --dry-run --image {first}"
    )
    assert "have changed since the image was built" not in team.run("eco2 doctor --stack prod")
    team.run(f"eco2 setup --stack prod --yes {flags} && pulumi up --stack prod --yes --skip-preview")
    assert team.read_versions() == versions

    team.run("kubectl scale -n shop-prod deployment/shop-worker-mail --replicas=0")
    assert "shop-worker-mail" in team.run("eco2 deploy --stack prod --check-drift", fails=True)
