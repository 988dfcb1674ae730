"""Edits the program of a deployed project."""

from tests.cluster.operator_project import Project

IMAGES = {
    "rabbitmqImage": "rabbitmq",
    "clusterOperatorImage": "cluster-operator",
    "topologyOperatorImage": "topology-operator",
}


def edit(project: Project, old: str, new: str) -> None:
    file = project.folder / "stacks" / "__main__.py"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new, 1))
