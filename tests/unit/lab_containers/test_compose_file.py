"""compose.yaml is valid to Docker, and has the services and defaults that the stacks have."""

import json
import os
import re
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from app import topology
from app.definitions import password_variable
from infra import rabbitmq, redis
from tests.unit.conftest import ROOT, config_in, run_stack

PROGRAM = Path(sys.executable).with_name("compose-spec")
FILES = {"official images": ["compose.yaml"], "Debian's": ["compose.yaml", "lab/containers/debian.yaml"]}
PASSWORDS = re.findall(r"\$\{(\w*PASSWORD\w*)", (ROOT / "compose.yaml").read_text())


@cache
def project(*files: str, **variables: str) -> dict[str, Any]:
    """As the Compose Specification's reference implementation reads it; each password is the name of its variable."""
    assert PROGRAM.exists(), f"{PROGRAM} is missing: make compose-spec"
    environment = {"PATH": os.environ["PATH"], **{name: name for name in PASSWORDS}, **variables}
    done = subprocess.run([PROGRAM, *files], cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


@pytest.mark.parametrize("images", FILES)
def test_docker_takes_it(images: str) -> None:
    services = project(*FILES[images])["services"]
    assert {service.name for service in topology.SERVICES} < set(services)


def test_the_model_is_the_builtin_one_or_on_demand_the_stand_in() -> None:
    build = project("compose.yaml")["services"]["model"]["build"]
    assert ROOT / build["context"] / build["dockerfile"] == ROOT / "app" / "builtin_model" / "Dockerfile"
    stand_in = project("compose.yaml", MODEL="stand-in")["services"]["model"]
    assert (stand_in["command"][-1], stand_in.get("build")) == ("lab.model.server", None)


def test_without_passwords_it_says_how_to_get_them() -> None:
    done = subprocess.run([PROGRAM, "compose.yaml"], cwd=ROOT, env={}, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "make run" in done.stderr


def test_each_service_logs_in_as_itself_and_knows_no_other_password() -> None:
    services = project("compose.yaml")["services"]
    for service in topology.SERVICES:
        environment = services[service.name]["environment"]
        assert environment["RABBITMQ_USERNAME"] == service.name
        assert environment["RABBITMQ_PASSWORD"] == password_variable(service.name)
        foreign = {password_variable(other.name) for other in topology.SERVICES if other != service}
        assert not foreign & set(environment.values())


def test_nothing_is_open_to_other_machines() -> None:
    ports = [port for service in project("compose.yaml")["services"].values() for port in service.get("ports", [])]
    assert ports
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}


def test_defaults_are_those_of_the_stacks() -> None:
    services, defaults = project("compose.yaml")["services"], config_in("Pulumi.yaml")
    for name in ("rabbitmq", "redis", "postgres"):
        assert services[name]["image"] == defaults[f"{name}Image"]["default"]
    environment = services["scan-worker"]["environment"]
    assert environment["MODEL_VISION"] == defaults["modelVision"]["default"]
    assert environment["MODEL_ANSWER"] == defaults["modelAnswer"]["default"]


def test_the_stores_are_set_as_in_the_stacks() -> None:
    stack = run_stack("dev")
    in_cluster = stack.one("ConfigMap", "redis").inputs["data"]["redis.conf"].splitlines()
    here = (ROOT / "lab" / "containers" / "redis.sh").read_text().splitlines()
    assert set(in_cluster) - set(here) == {f"include {redis.SECRET_DIR}/{redis.INCLUDE_KEY}"}

    broker = (ROOT / "lab" / "containers" / "rabbitmq.conf").read_text().splitlines()
    spec = stack.one("RabbitmqCluster", rabbitmq.CLUSTER).spec["rabbitmq"]
    own = {line for line in broker if line.split()[0] != "load_definitions"}
    assert own
    assert own <= set(spec["additionalConfig"].splitlines())
    plugins = (ROOT / "lab" / "containers" / "enabled_plugins").read_text()
    assert re.findall(r"\w+", plugins) == sorted(spec["additionalPlugins"])
