"""A prod stack with setup's default answers is private, passes doctor, and opens only on request."""

import re
from collections.abc import Iterator

import pytest

from lab.deploy.stack_file import find_lab_defaults
from tests.cluster.new_user import LAB_FLAGS, ManifestServer, NewUser, create_new_user, empty_lab, shared_folder

pytestmark = pytest.mark.long

SETUP = "eco2 setup --stack prod --yes"
PREVIEW = "pulumi preview --diff --policy-pack policies --policy-pack-config policies/prod.json"


@pytest.fixture(scope="module")
def user() -> Iterator[NewUser]:
    with shared_folder() as folder, empty_lab(folder, "--stack=prod"), ManifestServer() as releases:
        user = create_new_user(folder, releases)
        user.run_shell("eco2 init")
        images = user.image_flags("postgresOperator", "postgresCluster", "alertmanager")
        answers = f"--issuer none --alerts none --set highAvailability=false --app-image {user.images['appImage']}"
        answers += " --encrypted-storage no"
        sizes = " ".join(f"--set {key}={value}" for key, value in find_lab_defaults({"config": {}}).items())
        user.run_shell(f"echo any-model-key | {SETUP} {LAB_FLAGS} {answers} {images} {sizes}")
        user.run_shell("pulumi up --yes --skip-preview")
        for namespace in ("scan", "character", "auth"):
            user.shell.kubectl("rollout", "status", "deployment", f"--namespace={namespace}", "--timeout=180s")
        yield user


def test_stack_has_no_public_service_and_needs_no_exemption(user: NewUser) -> None:
    types = user.shell.kubectl("get", "services", "--namespace=scan", "--output=jsonpath={.items[*].spec.type}")
    assert set(types.split()) == {"ClusterIP"}
    assert "require-tokens" not in user.run_shell("cat policies/prod.json").stdout
    user.run_shell(PREVIEW)


def test_doctor_scans_through_a_port_forward(user: NewUser) -> None:
    output = user.run_shell("eco2 doctor --stack prod").stdout
    assert "reward decision completed" in output
    assert re.findall(r"(?m)^(\w+) +network policies: ", output) == ["ok"], output
    assert re.search(r"(?m)^ok +dead-letter routes: ", output), output
    assert user.run_shell("pulumi stack output api_port_forward").stdout.strip() in output
    assert re.search(r"rabbitmq version: rabbitmq/eco2-rabbitmq runs RabbitMQ 4\.\d", output), output


def test_deployed_stack_opens_only_with_both_exceptions(user: NewUser) -> None:
    """Only previews the change, because an update would wait for a load balancer controller."""
    opening = f"{SETUP} --set apiServiceType=LoadBalancer --set clientCidrs=203.0.113.0/24"
    assert "Anybody could act as any user" in user.run_shell(opening, check=False).stdout
    user.run_shell(f"{opening} --set apiAllowAnonymous=true --set apiAllowPlainHttp=true")
    assert "loadBalancerSourceRanges" in user.run_shell(PREVIEW).stdout
