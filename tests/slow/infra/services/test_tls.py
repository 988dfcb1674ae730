"""Tests AMQP over TLS: with the setting, all clients must use TLS; without it, no TLS resources exist."""

from pathlib import PurePosixPath
from typing import Any

import pytest

from infra.library.engine.errors import SettingsError
from tests.certificates import Authority
from tests.common.infra.network import peers_and_ports
from tests.common.infra.rabbitmq import broker_config
from tests.common.infra.services import BROKER, ENVIRONMENTS, SETTINGS_CLASSES, env, workload
from tests.common.infra.settings import load
from tests.common.recording import RecordedResource, Recording
from tests.common.stacks import run_stack

CLIENTS = [name for name, variables in ENVIRONMENTS.items() if variables >= BROKER]
OTHERS = sorted(set(ENVIRONMENTS) - set(CLIENTS))
AMQP = 5672
AMQPS = 5671


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority.create(tmp_path_factory.mktemp("tls") / "ca")


@pytest.fixture(scope="module")
def pem(authority: Authority) -> str:
    return authority.certificate.read_text()


@pytest.fixture
def tls_stack(pem: str) -> Recording:
    """Returns a stack whose certificate has a byte-order mark and CRLF, as a Windows editor saves it."""
    return run_stack("dev", rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa="\ufeff" + pem.replace("\n", "\r\n"))


def pod(stack: Recording, name: str) -> dict[str, Any]:
    found: dict[str, Any] = workload(stack, name).spec["template"]["spec"]
    return found


def broker_spec(stack: Recording) -> dict[str, Any]:
    return stack.one("RabbitmqCluster", "eco2-rabbitmq").spec


def ports_to_the_brokers(stack: Recording) -> set[int]:
    """Returns the broker ports that any of the app's pods may connect to."""
    return {
        port
        for resource in stack.of_kind("NetworkPolicy")
        if resource.metadata["namespace"] in ("scan", "character", "auth")
        for peer, ports in peers_and_ports(resource.spec, "Egress")
        if peer.get("podSelector", {}).get("matchLabels", {}).get("app.kubernetes.io/name") == "eco2-rabbitmq"
        for port in ports
    }


def test_tls_ca_accepts_bom_and_crlf(pem: str, tls_stack: Recording) -> None:
    assert tls_stack.one("ConfigMap", "rabbitmq-ca", "scan").inputs["data"]["ca.crt"].splitlines() == pem.splitlines()


def test_tls_brokers_disable_plaintext_amqp(tls_stack: Recording) -> None:
    spec = broker_spec(tls_stack)
    assert spec["tls"]["secretName"] == "rabbitmq-tls"
    assert broker_config(tls_stack)["listeners.tcp"] == "none"
    container = spec["override"]["statefulSet"]["spec"]["template"]["spec"]["containers"][0]
    assert container["readinessProbe"]["tcpSocket"]["port"] == "amqps", "the probe does not use the TLS port"


def test_tls_brokers_keep_metrics_port(tls_stack: Recording) -> None:
    (port,) = broker_spec(tls_stack)["override"]["service"]["spec"]["ports"]
    assert (port["port"], port["targetPort"]) == (15692, 15692)
    assert {endpoint["port"] for endpoint in tls_stack.one("ServiceMonitor", "rabbitmq").spec["endpoints"]} == {
        port["name"]
    }


def test_network_policies_block_plaintext_amqp(tls_stack: Recording) -> None:
    assert ports_to_the_brokers(tls_stack) == {AMQPS}
    opened = {
        port
        for resource in tls_stack.of_kind("NetworkPolicy")
        for side in ("Ingress", "Egress")
        for _, ports in peers_and_ports(resource.spec, side)
        for port in ports
    }
    assert AMQP not in opened


@pytest.mark.parametrize("name", CLIENTS)
def test_tls_clients_mount_ca_file(name: str, tls_stack: Recording, pem: str) -> None:
    variables = {variable: entry.get("value") for variable, entry in env(tls_stack, name).items()}
    assert variables["RABBITMQ_PORT"] == str(AMQPS)
    assert "rabbitmq_ca_file" in SETTINGS_CLASSES[name].model_fields, "the service has no setting for the CA file"
    file = PurePosixPath(variables["RABBITMQ_CA_FILE"])

    (mount,) = (
        mount
        for mount in pod(tls_stack, name)["containers"][0]["volumeMounts"]
        if mount["mountPath"] == str(file.parent)
    )
    (volume,) = (volume for volume in pod(tls_stack, name)["volumes"] if volume["name"] == mount["name"])
    config_map = ca_config_map(tls_stack, workload(tls_stack, name), volume["configMap"]["name"])
    assert mount["readOnly"]
    assert {key: text.splitlines() for key, text in config_map.inputs["data"].items()} == {file.name: pem.splitlines()}


def ca_config_map(stack: Recording, client: RecordedResource, name: str) -> RecordedResource:
    """Returns the named ConfigMap in the client's namespace. It must be created before the client."""
    (found,) = (
        resource
        for resource in stack.dependencies_of(client)
        if resource.type.endswith(":ConfigMap")
        and (resource.metadata["name"], resource.metadata["namespace"]) == (name, client.metadata["namespace"])
    )
    return found


@pytest.mark.parametrize("name", OTHERS)
def test_non_broker_pods_get_no_ca(name: str, tls_stack: Recording) -> None:
    assert "RABBITMQ_CA_FILE" not in env(tls_stack, name)
    assert [volume["name"] for volume in pod(tls_stack, name)["volumes"]] == ["tmp"]


def test_tls_is_off_by_default(each_stack: Recording) -> None:
    spec = broker_spec(each_stack)
    assert "tls" not in spec
    assert "service" not in spec["override"]
    assert ports_to_the_brokers(each_stack) == {AMQP}
    for name in CLIENTS:
        assert env(each_stack, name)["RABBITMQ_PORT"]["value"] == str(AMQP)
        assert "RABBITMQ_CA_FILE" not in env(each_stack, name)
        assert [volume["name"] for volume in pod(each_stack, name)["volumes"]] == ["tmp"]


def test_topology_operator_keeps_plain_management_port(tls_stack: Recording) -> None:
    (container,) = tls_stack.one("Deployment", "messaging-topology-operator").spec["template"]["spec"]["containers"]
    variables = {entry["name"]: entry.get("value") for entry in container["env"]}
    assert variables["CONNECT_USING_PLAIN_HTTP"] == "true", (
        "the operator would use TLS without trusting the broker's CA"
    )


def test_tls_secret_and_ca_must_be_set_together(pem: str) -> None:
    with pytest.raises(SettingsError, match="must be set together"):
        load(rabbitmqTlsSecret="rabbitmq-tls")
    with pytest.raises(SettingsError, match="must be set together"):
        load(rabbitmqTlsCa=pem)


def test_tls_ca_rejects_non_pem_and_private_keys(pem: str, authority: Authority) -> None:
    for other in ("ca.crt", "인증서"):
        with pytest.raises(SettingsError, match=r"rabbitmqTlsCa is not a PEM certificate.*the content of ca.crt"):
            load(rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa=other)
    key = authority.issue("broker").key.read_text()
    with pytest.raises(SettingsError, match="contains a private key"):
        load(rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa=pem + key)
    load(rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa=pem + pem)
