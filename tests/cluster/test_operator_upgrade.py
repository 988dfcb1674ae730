"""A released stack cannot keep its unsafe CloudNativePG in an update, and upgrades it as the manual describes.

The tests build on each other.
"""

import json
from collections.abc import Iterator

import pytest

from lab.builder.tools import CLOUDNATIVE_PG, CLOUDNATIVE_PG_BEFORE
from lab.clients.shell import Shell
from lab.kubernetes.nodes import CONTROL
from tests.cluster.new_user import find_lab_image, run_lab
from tests.cluster.operator_project import Project, project_in_new_lab
from tests.common.clients import Json, wait_for
from tests.common.releases import Release

pytestmark = pytest.mark.long

RELEASE = Release("fe6e5cd79c074db1caf154b207b2c1b98bd2452e")
"""The last release whose default is CloudNativePG 1.30.2."""
PROGRAM = """
import eco2
import pulumi

cluster = eco2.cluster_from_config()
eco2.RabbitMQ("mq", cluster=cluster, replicas=1)
eco2.PostgreSQL("db", cluster=cluster)
pulumi.export("default", cluster.operators.postgres_manifest)
"""
IMAGES = {
    "rabbitmqImage": "rabbitmq",
    "clusterOperatorImage": "cluster-operator",
    "topologyOperatorImage": "topology-operator",
    "postgresOperatorImage": CLOUDNATIVE_PG_BEFORE,
    "postgresClusterImage": "postgres-cluster",
}
PIN = "python -m eco2.infra.manifests pin --stack dev"
UP = "pulumi up --yes --skip-preview"
UNPIN = (
    "pulumi config rm-all eco2:postgresOperatorManifest eco2:postgresOperatorManifestSha256 eco2:postgresOperatorImage"
)
WARNING = "CloudNativePG 1.30.2 can lose confirmed commits"
RABBITMQ_OPERATORS = "rabbitmq-system"
INSERT = "INSERT INTO orders SELECT generate_series(1, 1000)"
COUNT = "SELECT count(*) FROM orders"
WAIT_SECONDS = 600


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    options = ("--set=highAvailability=true", f"--set=postgresOperatorImage={CLOUDNATIVE_PG_BEFORE}")
    with project_in_new_lab(tmp_path_factory.mktemp("operators"), *options) as project:
        # The primary's node will be killed, so it must not run the control plane.
        project.shell.kubectl("cordon", CONTROL)
        project.create(PROGRAM, IMAGES)
        project.run("pulumi config set eco2:postgresOperatorManifestSha256 ''")
        project.run("python -m infra.manifests pin --stack dev", RELEASE.root)
        assert "cnpg-1.30.2.yaml" in project.run(UP, RELEASE.root)
        wait_until_replicated(project.shell, CLOUDNATIVE_PG_BEFORE)
        query(project.shell, f"CREATE TABLE orders (id integer); {INSERT}")
        yield project


def database_status(shell: Shell) -> Json:
    return dict(json.loads(shell.kubectl("get", "clusters.postgresql.cnpg.io/db", "-n", "db", "-o", "json"))["status"])


def query(shell: Shell, sql: str) -> str:
    primary = database_status(shell)["currentPrimary"]
    return shell.kubectl("exec", "-n", "db", primary, "-c", "postgres", "--", "psql", "app", "-Atc", sql).strip()


def list_instances(shell: Shell) -> list[Json]:
    return list(shell.get("pods", namespace="db", selector="cnpg.io/podRole=instance")["items"])


def wait_until_replicated(shell: Shell, operator: str) -> None:
    """Waits until all instances run this operator's instance manager, and either standby can be promoted."""
    image = find_lab_image(operator)

    def is_replicated() -> bool:
        pods = list_instances(shell)
        status = database_status(shell)
        quorum = shell.get("failoverquorums", "db", namespace="db").get("status", {})
        return (
            [pod["spec"]["initContainers"][0]["image"] for pod in pods] == [image] * 3
            and status.get("readyInstances") == 3
            and status["phase"] == "Cluster in healthy state"
            and quorum.get("primary") == status["currentPrimary"]
            and len(set(quorum.get("standbyNames", ())) - {status["currentPrimary"]}) == 2
        )

    wait_for(f"three instances of {operator}", is_replicated, WAIT_SECONDS, every_seconds=3)


def generations(shell: Shell, kind: str, *namespaces: str) -> dict[str, int | None]:
    """Returns each object's generation by its UID. The result changes if an object is edited or recreated."""
    objects = (obj for namespace in namespaces for obj in shell.get(kind, namespace=namespace)["items"])
    return {obj["metadata"]["uid"]: obj["metadata"].get("generation") for obj in objects}


def test_update_with_the_released_operator_is_refused(project: Project) -> None:
    before = generations(project.shell, "deployments", RABBITMQ_OPERATORS, "cnpg-system")
    assert len(before) == 3
    project.run(PIN)
    assert WARNING in project.run("! pulumi up --yes")
    assert generations(project.shell, "deployments", RABBITMQ_OPERATORS, "cnpg-system") == before
    assert WARNING in project.run("eco2 doctor")


def test_operator_upgrade_keeps_rows_and_volumes(project: Project) -> None:
    shell = project.shell
    volumes = generations(shell, "persistentvolumeclaims", "db", "mq")
    other_operators = generations(shell, "deployments", RABBITMQ_OPERATORS)
    project.run(UNPIN)
    project.run(f"eco2 setup --stack dev --yes --image postgresOperatorImage={find_lab_image(CLOUDNATIVE_PG)}")
    assert "can lose" not in project.run(UP)
    wait_until_replicated(shell, CLOUDNATIVE_PG)
    assert query(shell, COUNT) == "1000"
    assert generations(shell, "persistentvolumeclaims", "db", "mq") == volumes
    assert generations(shell, "deployments", RABBITMQ_OPERATORS) == other_operators
    assert "can lose" not in project.run("eco2 doctor")


def test_upgraded_database_survives_loss_of_primary_node(project: Project) -> None:
    shell = project.shell
    wait_until_replicated(shell, CLOUDNATIVE_PG)
    primary = database_status(shell)["currentPrimary"]
    node = shell.get("pods", primary, namespace="db")["spec"]["nodeName"]
    query(shell, INSERT)
    run_lab("node", "kill", node)
    wait_for("a new primary", lambda: database_status(shell)["currentPrimary"] != primary, WAIT_SECONDS, 3)
    query(shell, INSERT)
    assert query(shell, COUNT) == "3000"
