"""A live broker keeps its series without the setting, even after its stack has lost the state or the broker."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from infra.library.kubernetes.live import UPSERT_VARIABLE
from tests.cluster.operator_project import Project, project_in_new_lab

pytestmark = pytest.mark.long

PROGRAM = 'import eco2\neco2.RabbitMQ("mq")\n'
IMAGES = {
    "rabbitmqImage": "rabbitmq",
    "clusterOperatorImage": "cluster-operator",
    "topologyOperatorImage": "topology-operator",
}
KEPT = "rabbitmq:4.2.9-management"
"""The lab cannot pull this image, so the test only previews it."""
PREVIEW = "pulumi preview --diff 2>&1 || true"
RETAINED_CLAIM = '{"metadata": {"ownerReferences": null}}'


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    with project_in_new_lab(tmp_path) as project:
        project.create(PROGRAM, IMAGES)
        project.run("python -m eco2.infra.manifests pin --stack dev")
        project.run("pulumi up --yes --skip-preview")
        project.run("pulumi config rm eco2:rabbitmqImage")
        yield project


def test_broker_keeps_its_series_or_stops_the_update(project: Project) -> None:
    assert KEPT in project.run("pulumi preview --diff")

    project.run("pulumi stack rm dev --force --yes --preserve-config && pulumi stack init dev")
    adoption = f"{UPSERT_VARIABLE}=true {PREVIEW}"
    assert f"eco2:rabbitmqImage {KEPT}" in project.run(adoption)

    claim = ("persistentvolumeclaim/persistence-mq-server-0", "--namespace=mq")
    project.shell.kubectl("patch", *claim, "--type=merge", f"--patch={RETAINED_CLAIM}")
    project.shell.kubectl("delete", "rabbitmqcluster/mq", "--namespace=mq")
    assert "volumes of a former broker" in project.run(adoption)
