"""Tests that Docker accepts compose.yaml, and that its services and defaults match the stacks."""

import json
import os
import re
from typing import Any
from urllib.parse import urlsplit

import pytest
import yaml

from app import topology
from app.definitions import ADMINISTRATOR, password_variable
from eco2._base.paths import Checkout
from eco2._cli.containers.application import list_health_pages
from eco2._cli.containers.compose import DockerCompose
from eco2._cli.containers.variables import PROFILES
from infra.library.stores import redis
from infra.services.broker import CLUSTER
from tests.common import docker_compose
from tests.common.cli.compose_project import FILES, PASSWORDS, config, project
from tests.common.stacks import ROOT, read_config, run_stack

DECLARED = {
    "model" if service.name == "builtin-model" else service.name: service
    for service in topology.ALL_SERVICES
    if service.name != "character-warm-up"
}
"""The declared services by their names in Compose, which has no warm-up Job."""
INFRASTRUCTURE = {"definitions", "rabbitmq", "redis", "postgres", "kafka"}
SERVER_VARIABLES = {
    topology.Server.REDIS: {"REDIS_HOST", "REDIS_PASSWORD"},
    topology.Server.POSTGRES: {"POSTGRES_HOST", "POSTGRES_PASSWORD"},
    topology.Server.CHARACTER: {"CHARACTER_HOST"},
    topology.Server.MODEL: {"MODEL_BASE_URL", "MODEL_API_KEY"},
    topology.Server.KAFKA: {"KAFKA_BOOTSTRAP_SERVERS"},
}


@pytest.mark.parametrize("images", FILES)
def test_compose_has_exactly_the_declared_services(images: str) -> None:
    assert set(project(*FILES[images])["services"]) == DECLARED.keys() | INFRASTRUCTURE


def default_command(build: dict[str, str]) -> Any:
    dockerfile = (ROOT / build["context"] / build["dockerfile"]).read_text()
    [command] = re.findall(r"(?m)^CMD (.*)", dockerfile)
    return json.loads(command)


@pytest.mark.parametrize("name", [name for name, service in DECLARED.items() if service.command])
def test_service_runs_its_declared_command(name: str) -> None:
    service = project("compose.yaml")["services"][name]
    command = service.get("command") or default_command(service["build"])
    assert tuple(command) == DECLARED[name].command


@pytest.mark.parametrize("name", sorted(DECLARED.keys() - {"kafka-connect"}))
def test_service_gets_variables_for_exactly_its_declared_servers(name: str) -> None:
    environment = project("compose.yaml")["services"][name].get("environment", {})
    for server, variables in SERVER_VARIABLES.items():
        assert variables & environment.keys() == (variables if server in DECLARED[name].uses else set())


def test_kafka_connect_depends_on_its_declared_servers() -> None:
    """Its variables do not name PostgreSQL, because outbox registers that address."""
    service = project("compose.yaml")["services"]["kafka-connect"]
    assert set(service["depends_on"]) == set(DECLARED["kafka-connect"].uses)


@pytest.mark.parametrize("profiles", [(), *((name,) for name in PROFILES), PROFILES], ids=str)
@pytest.mark.parametrize("has_builtin_model", [True, False])
def test_run_waits_for_the_services_that_compose_starts(profiles: tuple[str, ...], has_builtin_model: bool) -> None:
    services = project("compose.yaml")["services"]
    started = {name for name in DECLARED if set(services[name].get("profiles", ())) <= set(profiles)}
    if not has_builtin_model:
        started.remove("model")
    pages = list_health_pages(profiles, has_builtin_model=has_builtin_model)
    assert {urlsplit(page).hostname for page in pages} == {name for name in started if DECLARED[name].measured}


def test_model_is_builtin_unless_stand_in_is_chosen() -> None:
    build = project("compose.yaml")["services"]["model"]["build"]
    assert ROOT / build["context"] / build["dockerfile"] == ROOT / "app" / "builtin_model" / "Dockerfile"
    stand_in = project("compose.yaml", MODEL="stand-in")["services"]["model"]
    assert (stand_in["command"][-1], stand_in.get("build")) == ("lab.model.server", None)


@pytest.mark.parametrize("model", ["builtin", "stand-in"])
def test_images_are_built_per_project_and_never_pulled(model: str) -> None:
    services = project("compose.yaml", MODEL=model, COMPOSE_PROJECT_NAME="mine")["services"]
    untagged = [service for service in services.values() if ":" not in service["image"]]
    assert {service["image"] for service in untagged} - {"mine-builtin-model"} == {"mine-app"}
    assert {service["pull_policy"] for service in untagged} == {"never"}


def test_the_model_image_is_found_without_those_of_its_dependencies() -> None:
    variables = {"MODEL": "builtin", "BUILTIN_MODEL_IMAGE": "", "COMPOSE_PROJECT_NAME": "mine"}
    compose = DockerCompose(
        engine="docker",
        command=(*docker_compose.command(), f"--env-file={os.devnull}"),
        checkout=Checkout.locate_current(),
        environment={name: name for name in PASSWORDS} | variables,
    )
    assert compose.get_service_image("model") == "mine-builtin-model"


def test_default_project_name_matches_earlier_releases() -> None:
    assert project("compose.yaml")["name"] == "eco2"


def test_profile_list_matches_compose_file() -> None:
    services = project("compose.yaml")["services"]
    assert {name for service in services.values() for name in service.get("profiles", [])} == set(PROFILES)
    assert all(services[name]["profiles"] == [name] for name in PROFILES)


def test_missing_passwords_error_suggests_make_run() -> None:
    result = config("compose.yaml")
    assert result.returncode == 1
    assert "make run" in result.stderr


def test_each_service_logs_in_as_itself_and_knows_no_other_password() -> None:
    services = project("compose.yaml")["services"]
    for service in topology.SERVICES:
        environment = services[service.name]["environment"]
        assert environment["RABBITMQ_USERNAME"] == service.name
        assert environment["RABBITMQ_PASSWORD"] == password_variable(service.name)
        foreign = {password_variable(other.name) for other in topology.SERVICES if other != service}
        assert not foreign & set(environment.values())


def test_only_declared_clients_get_broker_variables() -> None:
    services = project("compose.yaml")["services"]
    clients = {name for name, service in DECLARED.items() if service.broker_user}
    for variable in ("RABBITMQ_HOST", "RABBITMQ_USERNAME", "RABBITMQ_PASSWORD"):
        assert {name for name, service in services.items() if variable in service.get("environment", {})} == clients


def test_definitions_get_the_passwords_of_exactly_the_declared_users() -> None:
    environment = project("compose.yaml")["services"]["definitions"]["environment"]
    passwords = {name: value for name, value in environment.items() if name.startswith("RABBITMQ_PASSWORD")}
    users = (ADMINISTRATOR, *(service.name for service in topology.SERVICES))
    assert passwords == {variable: variable for variable in map(password_variable, users)}


def test_ports_bind_to_loopback_only() -> None:
    ports = [port for service in project("compose.yaml")["services"].values() for port in service.get("ports", [])]
    assert ports
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}


def test_compose_defaults_match_stacks() -> None:
    services = project("compose.yaml")["services"]
    defaults = read_config("Pulumi.yaml")
    for name in ("redis", "postgres"):
        assert services[name]["image"] == defaults[f"{name}Image"]["default"]
    environment = services["scan-worker"]["environment"]
    assert environment["MODEL_VISION"] == defaults["modelVision"]["default"]
    assert environment["MODEL_ANSWER"] == defaults["modelAnswer"]["default"]


def test_model_settings_reach_the_services_that_depend_on_them() -> None:
    given = {"MODEL_TIMEOUT_SECONDS": "600", "WORKER_CONCURRENCY": "1", "MODEL_REQUEST_FIELDS": '{"top_p": 0.5}'}
    services = project("compose.yaml", MODEL_BASE_URL="http://mine/v1", **given)["services"]
    worker = services["scan-worker"]
    assert worker["environment"].items() >= (given | {"IMAGE_URL_DOWNLOADER": "worker"}).items()
    assert worker["stop_grace_period"] == "11m0s"
    assert worker["extra_hosts"] == ["host.docker.internal=host-gateway"]
    assert {services[name]["environment"]["MODEL_TIMEOUT_SECONDS"] for name in ("scan-api", "definitions")} == {"600"}
    assert project("compose.yaml")["services"]["scan-worker"]["stop_grace_period"] == "1m30s"


def test_redis_grace_period_outlasts_its_last_rewrite() -> None:
    [rewrite_seconds] = re.findall(r"timeout (\d+) ", (ROOT / "compose" / "redis.sh").read_text())
    grace_period = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]["redis"]["stop_grace_period"]
    assert int(rewrite_seconds) < int(grace_period.removesuffix("s"))


def test_store_configuration_matches_stacks() -> None:
    stack = run_stack("dev")
    in_cluster = stack.one("ConfigMap", "redis").inputs["data"]["redis.conf"].splitlines()
    here = (ROOT / "compose" / "redis.sh").read_text().splitlines()
    assert set(in_cluster) - set(here) == {f"include {redis.SECRET_DIR}/{redis.INCLUDE_KEY}"}
    variables = stack.one("StatefulSet", "redis").spec["template"]["spec"]["containers"][0]["env"]
    seconds = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]["redis"]["environment"]["REWRITE_SECONDS"]
    assert {"name": "REWRITE_SECONDS", "value": seconds} in variables

    broker = (ROOT / "compose" / "rabbitmq.conf").read_text().splitlines()
    spec = stack.one("RabbitmqCluster", CLUSTER).spec["rabbitmq"]
    compose_lines = {line for line in broker if line.split()[0] not in ("#", "load_definitions")}
    assert compose_lines
    assert compose_lines <= set(spec["additionalConfig"].splitlines())
    plugins = (ROOT / "compose" / "enabled_plugins").read_text()
    assert re.findall(r"\w+", plugins) == sorted(spec["additionalPlugins"])


@pytest.mark.parametrize("images", FILES)
def test_every_log_has_a_size_limit(images: str) -> None:
    services = project(*FILES[images])["services"]
    assert not [name for name, service in services.items() if "max-size" not in service["logging"]["options"]]


@pytest.mark.parametrize("images", FILES)
def test_checkout_mounts_are_root_only_with_selinux_label(images: str) -> None:
    services = project(*FILES[images])["services"].values()
    mounts = [
        (service, mount) for service in services for mount in service.get("volumes", []) if mount["type"] == "bind"
    ]
    assert {(service.get("user"), mount["bind"].get("selinux")) for service, mount in mounts} == {("0:0", "z")}


@pytest.mark.parametrize("images", FILES)
def test_service_that_reads_the_copied_files_waits_for_them(images: str) -> None:
    services = project(*FILES[images])["services"]
    readers = {
        name
        for name, service in services.items()
        if "files" in [mount["source"] for mount in service.get("volumes", [])]
    }
    conditions = {services[name]["depends_on"]["definitions"]["condition"] for name in readers - {"definitions"}}
    assert conditions == {"service_completed_successfully"}
