"""Runs the pods of a recorded stack with Podman: their commands, variables, mounts, user and read-only root.

RabbitMQ and PostgreSQL are configured as their operators would configure them. NetworkPolicies are not applied.
"""

import base64
import json
import os
import re
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import httpx

from eco2._base.cache import Cache
from eco2._base.paths import Checkout, get_cache_root
from eco2._cli.containers.podman import ensure_podman
from lab.builder.images import PROJECT_BASE, ImageBuilder, select_images
from lab.builder.project_image import build_project_image
from lab.builder.tools import ToolBuilder
from tests.common.clients import ROOT, wait_for
from tests.common.recording import RecordedResource, Recording

START_SECONDS = 300
_POSTGRES = """
initdb --pgdata=/tmp/data --username=postgres --auth-local=trust --auth-host=scram-sha-256 --encoding=UTF8
echo 'host all all all scram-sha-256' >>/tmp/data/pg_hba.conf
postgres --single -D /tmp/data postgres </files/setup.sql
exec postgres -D /tmp/data -c listen_addresses='*' -c unix_socket_directories=/tmp
"""


class Pods:
    """Removes its containers, its network and the project's image when ``cleanup`` closes."""

    def __init__(self, stack: Recording, folder: Path, cleanup: ExitStack) -> None:
        self._stack = stack
        self._folder = folder
        self._cleanup = cleanup
        self._environment = os.environ | ensure_podman(Checkout.locate_current()).environment
        self._network = f"eco2-pods-{secrets.token_hex(4)}"
        self._images: dict[str, str] = {}
        self.podman("network", "create", self._network)
        cleanup.callback(self.podman, "network", "rm", self._network)

    def podman(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        result = subprocess.run(["podman", *words], env=self._environment, capture_output=True, text=True, check=False)
        assert not check or result.returncode == 0, result.stdout + result.stderr
        return result

    def load_images(self, project: Path) -> None:
        cache = Cache(get_cache_root())
        names = ("rabbitmq", "postgres", "nginx", PROJECT_BASE)
        wanted = select_images(names)
        with closing(ToolBuilder(cache, [])) as tools, closing(ImageBuilder(cache, ROOT, tools, wanted)) as images:
            with ExitStack() as building:
                if not images.is_complete:
                    building.enter_context(cache.hold_build_lock())
                images.start()
                images_by_name = {name: (images.reference(name), images.wait_for_archive(name)) for name in names}
            images_by_name["project"] = build_project_image(
                Cache(self._folder / "cache"), project, *images_by_name.pop(PROJECT_BASE)
            )
        for name, (reference, archive) in images_by_name.items():
            if self.podman("image", "exists", reference, check=False).returncode:
                self.podman("load", "--quiet", f"--input={archive}")
                if name == "project":
                    # Remove the image by its ID, which is also its tag, because the archive gives it a second name.
                    self._cleanup.callback(self.podman, "rmi", "--force", reference.rpartition(":")[2])
            self._images[name] = reference

    def start_broker(self) -> None:
        [broker] = self._stack.of_kind("RabbitmqCluster")
        files = {
            "definitions.json": json.dumps(self._definitions()),
            "rabbitmq.conf": "load_definitions = /etc/rabbitmq/definitions.json\n",
            "enabled_plugins": "[rabbitmq_management].\n",
        }
        alias = "--network-alias={name}.{namespace}.svc".format(**broker.metadata)
        self._run(
            "broker", alias, f"--volume={self._written('broker', files)}:/etc/rabbitmq:ro", self._images["rabbitmq"]
        )
        self.wait_for_log("broker", "Server startup complete")

    def start_database(self) -> None:
        """Starts PostgreSQL. As with CloudNativePG, the database owner is not a superuser."""
        [cluster] = self._stack.of_kind("Cluster")
        wanted = cluster.spec["bootstrap"]["initdb"]
        password = self.secret(wanted["secret"]["name"])["password"]
        sql = "CREATE ROLE {owner} LOGIN PASSWORD '{password}'\nCREATE DATABASE {database} OWNER {owner}\n"
        files = self._written("database", {"setup.sql": sql.format(**wanted, password=password)})
        alias = "--network-alias={name}-rw.{namespace}.svc".format(**cluster.metadata)
        options = (alias, "--user=postgres", f"--volume={files}:/files:ro", "--entrypoint=sh")
        self._run("database", *options, self._images["postgres"], "-ec", _POSTGRES)
        self.wait_for_log("database", "ready to accept connections")

    def start(self, name: str) -> None:
        """Starts one pod of a Deployment or Job. Its other containers are named ``NAME-CONTAINER``."""
        pod = self._pod(name)
        for container in pod.get("initContainers", ()):
            started = self._start_container(name, container)
            assert self.finish(started) == 0, self.log(started)
        first, *others = pod["containers"]
        published = (f"--publish=127.0.0.1::{port['containerPort']}" for port in pod["containers"][-1].get("ports", ()))
        self._start_container(name, first, *published)
        for container in others:
            self._start_container(name, container, network=f"container:{self.container(name)}")

    def _start_container(self, name: str, container: dict[str, Any], *options: str, network: str = "") -> str:
        pod = self._pod(name)
        context = pod["securityContext"]
        started = "-".join(dict.fromkeys((name, container["name"])))
        assert container["securityContext"]["readOnlyRootFilesystem"]
        variables = self._variables(container)
        # An environment file cannot hold a value with several lines.
        inline = [f"--env={key}={value}" for key, value in variables.items() if "\n" in value]
        lines = "".join(f"{key}={value}\n" for key, value in variables.items() if "\n" not in value)
        self._run(
            started,
            *options,
            *inline,
            *("--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"),
            # Kubernetes adds no line to /etc/passwd.
            *(f"--user={context['runAsUser']}:{context['runAsGroup']}", "--passwd=false", "--tmpfs=/dev/shm"),
            f"--env-file={self._written(started, {'env': lines}) / 'env'}",
            *(self._mount(name, pod, mount) for mount in container["volumeMounts"]),
            *([f"--entrypoint={json.dumps(container['command'])}"] if "command" in container else []),
            self._images.get(container["name"], self._images["project"]),
            *container.get("args", ()),
            network=network,
        )
        return started

    def finish(self, name: str) -> int:
        """Waits for the pod to exit, and returns its exit code."""
        return int(self.podman("wait", self.container(name)).stdout)

    def wait_until_ready(self, name: str) -> None:
        """Polls like the readiness probe. A TCP probe needs an HTTP response here, as Podman accepts any connection."""
        page = self._pod(name)["containers"][0]["readinessProbe"].get("httpGet", {})
        headers = {header["name"]: header["value"] for header in page.get("httpHeaders", ())}

        def is_ready() -> bool:
            state = self.podman("inspect", "--format={{.State.Status}}", self.container(name)).stdout.strip()
            assert state == "running", self.log(name)
            response = httpx.get(self.url(name) + page.get("path", "/"), headers=headers, trust_env=False)
            return not page or response.status_code < 400

        wait_for(f"{name} to be ready", is_ready, START_SECONDS, every_seconds=1)

    def wait_for_log(self, name: str, pattern: str) -> None:
        wait_for(f"{name} to log {pattern}", lambda: re.search(pattern, self.log(name)), START_SECONDS, 1)

    def container(self, name: str) -> str:
        return f"{self._network}-{name}"

    def url(self, name: str) -> str:
        return f"http://{self.podman('port', self.container(name)).stdout.split()[-1]}"

    def log(self, name: str) -> str:
        result = self.podman("logs", self.container(name))
        return result.stdout + result.stderr

    def secret(self, name: str) -> dict[str, str]:
        data = self._stack.one("Secret", name).inputs["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def _run(self, name: str, *words: str, network: str = "") -> None:
        self._cleanup.callback(self.podman, "rm", "--force", "--ignore", "--time=0", self.container(name))
        options = (
            "--detach",
            "--replace",
            "--pull=never",
            "--http-proxy=false",
            f"--network={network or self._network}",
        )
        self.podman("run", *options, f"--name={self.container(name)}", *words)

    def _pod(self, name: str) -> dict[str, Any]:
        workloads = (*self._stack.of_kind("Deployment"), *self._stack.of_kind("Job"))
        [workload] = (workload for workload in workloads if workload.metadata["name"] == name)
        return dict(workload.spec["template"]["spec"])

    def _variables(self, container: dict[str, Any]) -> dict[str, str]:
        variables: dict[str, str] = {}
        for source in container.get("envFrom", ()):
            variables |= self.secret(source["secretRef"]["name"])
        for variable in container.get("env", ()):
            variables[variable["name"]] = re.sub(
                r"\$\((\w+)\)", lambda name: variables.get(name[1], name[0]), variable["value"]
            )
        return variables

    def _mount(self, name: str, pod: dict[str, Any], mount: dict[str, Any]) -> str:
        [volume] = (volume for volume in pod["volumes"] if volume["name"] == mount["name"])
        if source := volume.get("configMap"):
            folder = self._written(source["name"], self._stack.one("ConfigMap", source["name"]).inputs["data"])
            return f"--volume={folder}:{mount['mountPath']}:ro"
        owner = volume.get("persistentVolumeClaim", {}).get("claimName", name)
        folder = self._folder / "volumes" / owner / volume["name"] / mount.get("subPath", "")
        if not folder.exists():
            folder.mkdir(parents=True)
            os.chown(folder, 0, pod["securityContext"]["fsGroup"])
            folder.chmod(0o2775)
        return f"--volume={folder}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}"

    def _written(self, name: str, files: dict[str, str]) -> Path:
        folder = self._folder / "files" / name
        if not folder.exists():
            folder.mkdir(parents=True)
            for file, text in files.items():
                (folder / file).write_text(text, encoding="utf-8")
        return folder

    def _definitions(self) -> dict[str, list[dict[str, Any]]]:
        def specs(kind: str) -> list[dict[str, Any]]:
            return [resource.spec for resource in self._stack.of_kind(kind)]

        users = {user.metadata["name"]: self._user(user) for user in self._stack.of_kind("User")}
        plain = {"auto_delete": False, "arguments": {}}
        return {
            "vhosts": [{"name": vhost["name"]} for vhost in specs("Vhost")],
            "users": list(users.values()),
            "permissions": [
                {
                    "user": users[permission["userReference"]["name"]]["name"],
                    "vhost": permission["vhost"],
                    **permission["permissions"],
                }
                for permission in specs("Permission")
            ],
            "exchanges": [exchange | plain for exchange in specs("Exchange")],
            "queues": [queue | plain | {"arguments": {"x-queue-type": queue["type"]}} for queue in specs("Queue")],
            "policies": [policy | {"apply-to": policy["applyTo"], "priority": 0} for policy in specs("Policy")],
            "bindings": [
                binding | plain | {"destination_type": "queue", "routing_key": binding.get("routingKey", "")}
                for binding in specs("Binding")
            ],
        }

    def _user(self, user: RecordedResource) -> dict[str, Any]:
        login = self.secret(user.spec["importCredentialsSecret"]["name"])
        return {"name": login["username"], "password": login["password"], "tags": user.spec.get("tags", [])}


@contextmanager
def running_pods(stack: Recording, project: Path, folder: Path) -> Iterator[Pods]:
    """Starts the broker and the database, and builds the image from the project's Dockerfile. Needs root."""
    with ExitStack() as cleanup:
        pods = Pods(stack, folder, cleanup)
        pods.load_images(project)
        pods.start_broker()
        pods.start_database()
        yield pods
