"""A new stack starts on the operator releases that setup chooses."""

from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR
from tests.cluster.new_user import find_lab_image
from tests.cluster.operator_project import Project, project_in_new_lab

pytestmark = pytest.mark.long

PROGRAM = """
import eco2
import pulumi
from eco2.infra.library.rabbitmq.definitions import Rights
from eco2.infra.library.rabbitmq.users import User, UserArgs

broker = eco2.RabbitMQ("mq", cluster=eco2.cluster_from_config(), replicas=1)
args = UserArgs(service=Rights(name="shop", namespace="mq"), cluster=broker.reference, vhost="/", tags=["management"])
User("shop", args, pulumi.ResourceOptions(depends_on=[broker]))
orders = eco2.Vhost("orders", broker=broker, queues=[eco2.Queue(name="invoices", retry_after="5s")])
orders.client("invoicer", namespace="mq", pods={"app": "invoicer"}, consumes=["invoices"])
"""


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    with project_in_new_lab(tmp_path, f"--set=topologyOperatorImage={TOPOLOGY_OPERATOR_NEXT}") as project:
        project.create(PROGRAM, {"rabbitmqImage": "rabbitmq", "clusterOperatorImage": "cluster-operator"})
        yield project


def test_new_stack_gets_newest_topology_operator_and_a_working_login(project: Project) -> None:
    assert f"/v{NEWEST_TOPOLOGY_OPERATOR}/" in project.run("eco2 setup --stack dev --yes")
    project.run(f"pulumi config set eco2:topologyOperatorImage {find_lab_image(TOPOLOGY_OPERATOR_NEXT)}")
    project.run("pulumi up --yes --skip-preview")
    login = project.shell.read_secret("mq", "shop-user")
    url = f"http://{project.shell.get_cluster_ip('mq', 'mq')}:15672/api/whoami"
    assert httpx.get(url, auth=(login["username"], login["password"]), timeout=30).json()["name"] == "mq.shop"
    project.run("pulumi state unprotect --all --yes")
    project.run("pulumi destroy --yes --skip-preview")
    assert project.shell.get("users")["items"] == []
