"""Reports brokers and databases whose operator is gone or can lose data. Their pods show neither problem."""

from collections.abc import Iterator

from eco2._cli.doctor.snapshot import ClusterSnapshot, join_names
from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._cli.preflight.operators import find_cloudnative_pg_version, find_deployment
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, namespaced_name
from infra.library.postgres.versions import describe_failover_risk

_OPERATORS = {
    "RabbitmqCluster": ("rabbitmq-cluster-operator", "Changes to the brokers have no effect"),
    "Vhost": ("messaging-topology-operator", "Changes to queues and users have no effect"),
    "Cluster": ("cloudnative-pg", "PostgreSQL gets no failover, no replacement pods and no scheduled backups"),
}
"""Each kind's operator, and the consequence of its absence."""


def check_operators(cluster: ClusterClient, snapshot: ClusterSnapshot) -> Iterator[Finding]:
    for kind, (operator, consequence) in _OPERATORS.items():
        if not (managed := join_names(map(namespaced_name, snapshot.objects_of_kind(kind)))):
            continue
        try:
            deployment = find_deployment(cluster, operator)
        except ClusterError as error:
            yield warning_finding("operators", f"The operators cannot be checked. {error}")
            return
        if deployment and kind == "Cluster":
            yield from _check_failover(deployment, snapshot.objects_of_kind(kind))
        if deployment is None:
            remedy = "Let one component install it, and run `pulumi up --refresh` in that component's stack."
            yield failed_finding(
                "operators", f"{managed} needs {operator}, which is not installed. {consequence}. {remedy}"
            )
        # The check of the stack's pods covers an operator in its own namespaces.
        elif not snapshot.find_object("Deployment", namespaced_name(deployment)) and not deployment["status"].get(
            "readyReplicas"
        ):
            yield failed_finding(
                "operators", f"{managed} needs {namespaced_name(deployment)}, which has no ready pod. {consequence}."
            )


def _check_failover(operator: Object, databases: list[Object]) -> Iterator[Finding]:
    has_standbys = any(database["spec"].get("instances", 1) > 1 for database in databases)
    if has_standbys and (risk := describe_failover_risk(find_cloudnative_pg_version(operator))):
        yield warning_finding("operators", risk)
