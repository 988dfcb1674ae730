"""Stacks of Celery apps that share a cluster."""

import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from tests.cluster.clients import keep_library_settings
from tests.cluster.shop import Shop
from tests.common.clients import wait_for
from tests.common.word_count import submit, wait_for_count, web_client

PROGRAM = "stacks/__main__.py"
WORKER = "shop-worker-default"


@dataclass
class App:
    """One stack of a project."""

    shop: Shop
    project: str
    stack: str
    namespace: str
    reports: list[str] = field(default_factory=list)

    @property
    def settings(self) -> Path:
        return self.shop.package.folder / self.project / f"Pulumi.{self.stack}.yaml"

    def run(self, command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        line = f". ../shop/.lab/env && {command} --stack {self.stack}"
        return self.shop.package.run_shell(line, self.project, check=check)

    def configure(self) -> None:
        """Uses the lab's images and manifests, in place of those that ``eco2 setup`` would pin."""
        settings = (self.shop.folder / ".lab/Pulumi.dev.yaml").read_text()
        self.settings.write_text(settings.replace("shop:image", f"{self.project}:image"))
        keep_library_settings(self.settings)
        self.run("pulumi stack select --create")

    def refusal(self) -> str:
        done = self.run("pulumi preview", check=False)
        assert done.returncode != 0, done.stdout
        return done.stdout + done.stderr

    def web(self) -> httpx.Client:
        return web_client(f"http://{self.shop.shell.get_cluster_ip(self.namespace, 'shop-web')}")

    def scale_workers(self, replicas: int) -> None:
        self.shop.shell.kubectl("scale", f"deployment/{WORKER}", f"-n={self.namespace}", f"--replicas={replicas}")

    def store_row_and_task(self) -> None:
        """Submits a form while no worker runs. Report number N has N words."""
        self.scale_workers(0)
        wait_for("the worker to stop", lambda: not self.shop.shell.list_all_pods(self.namespace, WORKER), 180, 1)
        with self.web() as http:
            self.reports.append(submit(http, len(self.reports) + 1))

    def assert_intact(self) -> None:
        self.scale_workers(1)
        with self.web() as http:
            self.reports.append(submit(http, len(self.reports) + 1))
            assert [wait_for_count(http, report) for report in self.reports] == list(range(1, len(self.reports) + 1))


ADOPT = "PULUMI_K8S_UPSERT_EXISTING_OBJECTS=true"
