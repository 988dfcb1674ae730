"""Tests the checks of the parts of custom resources, RBAC and public buckets."""

from typing import Any

import pytest

from policies.resources import UNKNOWN, Resource, Stack
from tests.common.cli.steps import nest
from tests.common.policies.pack import Case, aws, kubernetes, make_resource, messages, reports, rule

GROUPS = {
    "RabbitmqCluster": "rabbitmq.com",
    **dict.fromkeys(("Cluster", "Pooler"), "postgresql.cnpg.io"),
    **dict.fromkeys(("Kafka", "KafkaNodePool", "KafkaConnector"), "kafka.strimzi.io"),
    **dict.fromkeys(("Prometheus", "ThanosRuler"), "monitoring.coreos.com"),
    **dict.fromkeys(("ScaledJob", "ScaledObject"), "keda.sh"),
    **dict.fromkeys(("ClusterRole", "ClusterRoleBinding", "RoleBinding"), "rbac.authorization.k8s.io"),
}
BROKER = "RabbitmqCluster"
SET = "spec.override.statefulSet.spec"
POD = f"{SET}.template.spec"
CONFIGURATION = "forbid-secrets-in-configuration"
PUBLIC = "forbid-public-services"


def custom(kind: str, path: str, value: Any, **spec: Any) -> Resource:
    content = {"metadata": {"name": "it", "namespace": "shop"}, **nest(path, value)}
    content.setdefault("spec", {}).update(spec)
    return make_resource(f"kubernetes:{GROUPS[kind]}/v1:{kind}", "it", content)


def case(name: str, kind: str, path: str, good: Any, bad: Any, says: str = "", **spec: Any) -> Case:
    return Case(name, (custom(kind, path, good, **spec),), (custom(kind, path, bad, **spec),), says or path)


def broker_file(field: str, good: str, bad: str, name: str) -> Case:
    return case(CONFIGURATION, BROKER, f"spec.rabbitmq.{field}", good, bad, f"{field} is {name} in plain text")


def containers(**fields: Any) -> list[dict[str, Any]]:
    return [{"name": "rabbitmq", **fields}]


def variable(name: str) -> list[dict[str, str]]:
    return [{"name": name, "value": "hunter2"}]


def services(kind: str) -> list[dict[str, Any]]:
    return [nest("serviceTemplate.spec.type", kind)]


def bucket(kind: str, path: str, good: Any, bad: Any) -> Case:
    return Case("forbid-public-access", (aws(kind, nest(path, good)),), (aws(kind, nest(path, bad)),), path)


SPREAD = [{"topologyKey": "kubernetes.io/hostname", "labelSelector": {}}]
APART = "podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"
EVERYTHING = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}
ALL_USERS = {"grantee": {"uri": "http://acs.amazonaws.com/groups/global/AllUsers"}}

CASES = [
    case(PUBLIC, BROKER, "spec.service.type", "ClusterIP", "LoadBalancer"),
    case(PUBLIC, BROKER, "spec.override.service.spec.type", UNKNOWN, "NodePort"),
    case(PUBLIC, BROKER, "spec.override.service.spec.externalIPs", [], ["192.0.2.1"]),
    case(PUBLIC, "Cluster", "spec.managed.services.additional", services("ClusterIP"), services("LoadBalancer")),
    case(PUBLIC, "Pooler", "spec.serviceTemplate.spec.type", None, "LoadBalancer"),
    case(PUBLIC, "Kafka", "spec.kafka.listeners", [{"type": "internal"}], [{"type": "loadbalancer"}]),
    broker_file(
        "additionalConfig", "# default_pass = hunter2", "default_user = a\ndefault_pass=hunter2", "default_pass"
    ),
    broker_file(
        "additionalConfig", "default_pass = $(PASSWORD)", "a = 1\r\n  default_pass = 'hunter2'", "default_pass"
    ),
    broker_file(
        "additionalConfig",
        "password_hashing_module = rabbit_password_hashing_sha512\nssl_options.password = encrypted:bm90IHJlYWw=",
        "auth_ldap.dn_lookup_bind.password = hunter2",
        "auth_ldap.dn_lookup_bind.password",
    ),
    broker_file("advancedConfig", "[{rabbit, []}].", '[{rabbit, [{default_pass, <<"hunter2">>}]}].', "default_pass"),
    broker_file(
        "advancedConfig",
        '[{password, "encrypted:bm90IHJlYWw="}].',
        '[{password, "encrypted:bm90IHJlYWw="}, {default_pass, <<"hunter2">>}].',
        "default_pass",
    ),
    broker_file("advancedConfig", '{uris, ["amqp://other"]}', '{uris, ["amqp://a:hunter2@other"]}', "a secret"),
    broker_file("envConfig", "USE_LONGNAME=true", "export RABBITMQ_ERLANG_COOKIE=hunter2", "RABBITMQ_ERLANG_COOKIE"),
    case(CONFIGURATION, "KafkaConnector", "spec.config", {"db.password": "${secrets:a:b}"}, {"db.password": "hunter2"}),
    case(
        CONFIGURATION,
        "ScaledObject",
        "spec.triggers",
        [{"metadata": {"passwordFromEnv": "PASSWORD"}}],
        [{"metadata": {"host": "amqp://a:hunter2@mq"}}],
    ),
    case("forbid-literal-secrets", "Cluster", "spec.env", variable("TZ"), variable("PGPASSWORD")),
    case("forbid-literal-secrets", "Kafka", "spec.kafka.template.kafkaContainer.env", [], variable("API_KEY")),
    case("require-broker-majority", BROKER, f"{SET}.replicas", 5, 2, replicas=3),
    case("spread-brokers", BROKER, f"{POD}.affinity.{APART}", SPREAD, [], replicas=3, affinity=nest(APART, SPREAD)),
    case(
        "require-broker-memory",
        BROKER,
        f"{POD}.containers",
        containers(resources={"limits": {"cpu": "1"}}),
        containers(resources={"limits": {"memory": "8Gi"}}),
    ),
    case("require-non-root", BROKER, f"{POD}.securityContext.runAsUser", 999, 0),
    case("require-non-root", "KafkaNodePool", "spec.template.pod.securityContext.runAsUser", 1001, 0),
    case("forbid-latest-images", BROKER, f"{POD}.containers", containers(image="mq:4.2"), containers(image="mq")),
    case("forbid-latest-images", "Kafka", "spec.kafka.image", None, "kafka:latest"),
    case(
        "forbid-privileges",
        "Prometheus",
        "spec.containers",
        containers(),
        containers(securityContext={"privileged": True}),
    ),
    case("forbid-host-access", "Pooler", "spec.template.spec.hostNetwork", None, True),
    case("forbid-host-access", "ThanosRuler", "spec.volumes", [{"emptyDir": {}}], [{"hostPath": {}}]),
    case("require-service-accounts", "ScaledJob", "spec.jobTargetRef.template.spec.serviceAccountName", "a", None),
    case("forbid-broad-roles", "ClusterRole", "rules", [EVERYTHING | {"verbs": ["get"]}], [EVERYTHING]),
    case(
        "forbid-broad-roles",
        "ClusterRoleBinding",
        "roleRef",
        {"kind": "ClusterRole", "name": "view"},
        {"kind": "ClusterRole", "name": "cluster-admin"},
    ),
    case("forbid-broad-roles", "RoleBinding", "subjects", [{"name": "team"}], [{"name": "system:authenticated"}]),
    bucket("aws:s3:Bucket", "acl", "private", "public-read"),
    bucket("aws:s3:BucketAcl", "acl", UNKNOWN, "authenticated-read"),
    bucket("aws:s3:BucketAcl", "accessControlPolicy.grants", [{"grantee": {"id": "1"}}], [ALL_USERS]),
    bucket("aws:rds:ClusterInstance", "publiclyAccessible", None, True),
    Case(
        "forbid-secrets-in-config-maps",
        (kubernetes("ConfigMap", "it", data={"mq.conf": "default_pass = $(PASSWORD)"}),),
        (kubernetes("ConfigMap", "it", data={"mq.conf": "default_pass = hunter2"}),),
        "data.mq.conf",
    ),
    Case(
        "require-encrypted-volumes",
        (custom(BROKER, f"{SET}.volumeClaimTemplates", [nest("spec.storageClassName", "gp3")]),),
        (custom(BROKER, f"{SET}.volumeClaimTemplates", [nest("spec.storageClassName", "plain")]),),
        "volumeClaimTemplates[0].spec.storageClassName",
        {"trusted": ["gp3"], "trust_default": True},
    ),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_violation_is_refused_without_printing_a_secret(case: Case) -> None:
    case.check()
    found = reports(rule(case.rule), Stack(case.bad), case.settings)
    assert "hunter2" not in str(found)


def test_listed_broker_may_have_a_load_balancer() -> None:
    assert not messages(PUBLIC, custom(BROKER, "spec.service.type", "LoadBalancer"), services=["shop/it"])


def test_violation_in_a_brokers_override_is_reported_once() -> None:
    broker = custom(BROKER, f"{POD}.hostNetwork", True)
    assert len(reports(rule("forbid-host-access"), Stack((broker,)), {})) == 1
