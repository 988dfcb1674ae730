"""Tests the resources that ``CeleryApp`` declares. tests/containers/test_celery_app.py runs an app on them."""

import ast
import functools
import json
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pulumi
import pytest
from eco2 import Beat, Egress, Pod, RabbitMQ, RedisResults, ResultsFromSecret, Scale, Worker
from hypothesis import given, settings
from hypothesis import strategies as st
from pulumi_kubernetes.core import v1 as core

from infra.library.celery import processes, vhost
from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from tests.certificates import Authority
from tests.common.infra.celery_app import IMAGE, NAME, app, existing_broker, secret_values
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED

MONITORED = replace(PINNED, prometheus_namespace="monitoring")


def full_app(name: str, broker: RabbitMQ, **arguments: Any) -> None:
    workers = {
        "default": Worker(replicas=Scale(1, 10)),
        "reports": Worker(queues=["reports", "High_priority"], replicas=2, memory="2Gi", longest_task="45m"),
    }
    egress = [Egress.service("postgres.db", 5432), Egress.internet(443)]
    celery_app = app(
        name, broker=broker, workers=workers, beat=Beat(), results=RedisResults(), egress=egress, **arguments
    )
    celery_app.publisher("web", namespace="web")


@functools.cache
def shop() -> Recording:
    return record(lambda: full_app("shop", RabbitMQ("mq", cluster=MONITORED), env_from_secrets=["shop-env"]))


def pod_of(stack: Recording, name: str) -> dict[str, Any]:
    return dict(stack.one("Deployment", name).spec["template"]["spec"])


def policy(stack: Recording, queue: str) -> dict[str, Any]:
    [found] = (policy.spec["definition"] for policy in stack.of_kind("Policy") if policy.spec["name"] == queue)
    return dict(found)


def allowed_flows(stack: Recording, namespace: str, direction: str) -> set[tuple[str, str, int]]:
    """Returns the allowed connections, each as the policy's name, the peer's namespace or CIDR, and the port."""
    return {
        (
            policy.metadata["name"],
            peer.get("ipBlock", {}).get("cidr") or peer["namespaceSelector"]["matchLabels"][NAME],
            p,
        )
        for policy in stack.of_kind("NetworkPolicy")
        if policy.metadata["namespace"] == namespace
        for rule in policy.spec.get(direction, ())
        for peer in rule["to" if direction == "egress" else "from"]
        for p in (port["port"] for port in rule["ports"])
    }


def test_celery_app_needs_only_image_and_app_name() -> None:
    stack = record(app)
    assert [deployment.metadata["name"] for deployment in stack.of_kind("Deployment")] == ["shop-worker-default"]
    assert stack.one("Namespace", "shop")
    queues = {queue.spec["name"]: queue.spec["type"] for queue in stack.of_kind("Queue")}
    assert queues == dict.fromkeys(["celery", *map(dead_letter_queue, ("celery", "unrouted"))], "quorum")
    assert secret_values(stack.one("Secret", "shop-worker-default")).keys() == {
        "CELERY_BROKER_URL",
        "ECO2_CELERY_SETTINGS",
    }


def test_grace_period_and_consumer_timeout_exceed_longest_task() -> None:
    assert pod_of(shop(), "shop-worker-reports")["terminationGracePeriodSeconds"] == 45 * 60 + 30
    # A task from one queue may wait in the worker behind a task from the other queue.
    assert policy(shop(), "reports")["consumer-timeout"] == (2 * 45 + 5) * 60_000
    assert policy(shop(), "celery")["consumer-timeout"] == 30 * 60_000
    shared = record(lambda: app(workers={"quick": Worker(), "slow": Worker(longest_task="1h", prefetch=3)}))
    assert policy(shared, "celery")["consumer-timeout"] == (3 * 60 + 5) * 60_000


@pytest.mark.parametrize("queue", [dead_letter_queue(name) for name in ("celery", vhost.UNROUTED)])
def test_dead_letters_expire_only_on_request(queue: str) -> None:
    limits = {"delivery-limit": -1, "max-length-bytes": 256 * 2**20, "overflow": "reject-publish"}
    assert policy(shop(), queue) == limits
    retention = {"message-ttl": 86_400_000}
    assert policy(record(lambda: app(dead_letter_policy=retention)), queue) == limits | retention


def test_dead_letter_policy_refuses_a_key_that_would_disable_it() -> None:
    with pytest.raises(SettingsError, match="Remove queue-mode from the dead_letter_policy"):
        record(lambda: app(dead_letter_policy={"queue-mode": "lazy"}))


@pytest.mark.parametrize("user", ["shop-worker-default", "shop-worker-reports", "shop-beat", "shop-publisher-web"])
def test_each_client_has_own_broker_user(user: str) -> None:
    variables = secret_values(shop().one("Secret", user))
    broker = urlsplit(variables["CELERY_BROKER_URL"])
    results = urlsplit(variables["CELERY_RESULT_BACKEND"])
    imported = secret_values(shop().one("Secret", f"{user}-user"))
    assert {"username": broker.username, "password": broker.password} == imported
    assert (broker.scheme, broker.hostname, broker.port, broker.path) == ("amqp", "mq.mq.svc", 5672, "/shop")
    assert results.hostname == "shop-results.shop.svc"
    assert results.password == secret_values(shop().one("Secret", "shop-results"))["password"]
    assert json.loads(variables["ECO2_CELERY_SETTINGS"])["task_queues"].keys() == {"celery", "reports", "High_priority"}


def test_passwords_are_random_stable_and_only_in_secrets() -> None:
    kept = [secret for secret in shop().of_kind("Secret") if secret.metadata["name"].endswith("-password")]
    passwords = {secret_values(secret)["password"] for secret in kept}
    assert len(passwords) == len(kept) == 5
    assert all(secret.keeps == {"data"} for secret in kept)
    for resource in shop().resources:
        if resource.type.endswith(":Secret"):
            assert "data" in resource.secrets or resource.secrets >= {f"data.{key}" for key in resource.inputs["data"]}
        else:
            assert not any(password in json.dumps(resource.inputs) for password in passwords), resource.urn


def test_update_never_uses_render_placeholder_as_password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ECO2_PASSWORD_MARKER", "marker")
    assert re.fullmatch(
        "[0-9a-f]{48}", secret_values(record(app).one("Secret", "shop-worker-default-password"))["password"]
    )


def test_pods_and_publishers_wait_for_dependencies() -> None:
    worker = {
        resource.type.rpartition(":")[2]
        for resource in shop().dependencies_of(shop().one("Deployment", "shop-worker-default"))
    }
    assert worker >= {"Queue", "Binding", "Policy", "Permission", "NetworkPolicy", "StatefulSet", "ConfigMap", "Secret"}
    for later in (shop().one("Secret", "shop-publisher-web", "web"), shop().one("Deployment", "shop-beat")):
        assert shop().one("Deployment", "shop-worker-reports") in shop().dependencies_of(later)


def test_beat_is_singleton_with_persistent_schedule() -> None:
    beat = shop().one("Deployment", "shop-beat").spec
    pod = pod_of(shop(), "shop-beat")
    assert (beat["replicas"], beat["strategy"]) == (1, {"type": "Recreate"})
    [container] = pod["containers"]
    [file] = (word.partition("=")[2] for word in container["command"] if word.startswith("--schedule="))
    [mount] = (mount for mount in container["volumeMounts"] if mount["mountPath"] == str(Path(file).parent))
    [volume] = (volume for volume in pod["volumes"] if volume["name"] == mount["name"])
    assert shop().one("PersistentVolumeClaim", volume["persistentVolumeClaim"]["claimName"])
    assert pod["securityContext"]["fsGroup"] == pod["securityContext"]["runAsGroup"]
    assert not record(lambda: app(beat=Beat(storage=None))).of_kind("PersistentVolumeClaim")


def test_network_policies_allow_only_declared_traffic() -> None:
    out = {flow[1:] for flow in allowed_flows(shop(), "shop", "egress") if flow[0] == "shop-worker-default"}
    assert out == {("mq", 5672), ("shop", 6379), ("db", 5432), ("0.0.0.0/0", 443)}
    assert {flow[1:] for flow in allowed_flows(shop(), "shop", "ingress")} == {
        ("shop", 6379),
        ("web", 6379),
        ("monitoring", 9000),
    }
    assert {flow[1:] for flow in allowed_flows(shop(), "mq", "ingress")} >= {
        ("shop", 5672),
        ("web", 5672),
        ("keda", 15672),
    }
    # The first egress policy on the publisher's pods would block all their other traffic.
    assert not allowed_flows(shop(), "web", "egress")


def test_publisher_gets_the_hook_in_its_own_namespace() -> None:
    publishers = []
    stack = record(lambda: publishers.append(app().publisher("web", namespace="web")))
    [volume] = publishers[0].volumes
    assert stack.one("ConfigMap", volume.config_map.name, "web").inputs["data"] == processes.launcher_files()
    assert {mount.name for mount in publishers[0].volume_mounts} == {volume.name}
    assert [variable.name for variable in publishers[0].env] == ["ECO2_BROKER_URL"]


@pytest.mark.parametrize("create_namespace", [True, False])
def test_replicated_result_backend_uses_sentinel_urls(create_namespace: bool) -> None:
    results = RedisResults(high_availability=True)
    stack = record(lambda: app(results=results, create_namespace=create_namespace).publisher("web", namespace="web"))
    services = {f"{service.metadata['name']}.shop.svc" for service in stack.of_kind("Service")}
    for client in ("shop-worker-default", "shop-publisher-web"):
        variables = secret_values(stack.one("Secret", client))
        urls = [urlsplit(url) for url in variables["CELERY_RESULT_BACKEND"].split(";")]
        assert {(url.scheme, url.port) for url in urls} == {("sentinel", 26379)}
        assert len({url.hostname for url in urls} & services) == 3
        options = json.loads(variables["ECO2_CELERY_SETTINGS"])["result_backend_transport_options"]
        assert (options["master_name"], options["sentinel_kwargs"]["password"]) == ("shop-results", urls[0].password)
    out = {flow[1:] for flow in allowed_flows(stack, "shop", "egress") if flow[0] == "shop-worker-default"}
    assert out == {("mq", 5672), ("shop", 6379), ("shop", 26379)}
    assert {flow[2] for flow in allowed_flows(stack, "shop", "ingress") if flow[1] == "web"} == {6379, 26379}


def test_result_sentinels_are_monitored() -> None:
    stack = record(lambda: app(broker=existing_broker(cluster=MONITORED), results=RedisResults(high_availability=True)))
    assert stack.one("ServiceMonitor", "shop-results-sentinels")
    assert ("shop-results-sentinel", "monitoring", 9000) in allowed_flows(stack, "shop", "ingress")


def test_publisher_in_app_namespace_gets_egress_policy() -> None:
    stack = record(lambda: app(results=RedisResults()).publisher("web", labels={"app": "web"}))
    out = {flow[1:] for flow in allowed_flows(stack, "shop", "egress") if flow[0] == "shop-publisher-web"}
    assert out == {("mq", 5672), ("shop", 6379)}
    assert stack.one("NetworkPolicy", "shop-publisher-web").spec["podSelector"] == {"matchLabels": {"app": "web"}}


def test_shared_namespace_isolates_only_app_pods() -> None:
    stack = record(lambda: app(namespace="team", create_namespace=False).publisher("web", labels={"app": "web"}))
    assert not stack.of_kind("Namespace")
    selectors = [
        policy.spec["podSelector"]
        for policy in stack.of_kind("NetworkPolicy")
        if policy.metadata["namespace"] == "team"
    ]
    components = sorted(selector["matchLabels"]["app.kubernetes.io/component"] for selector in selectors)
    assert components == ["shop-exec"] * 2 + ["shop-worker-default"] * 2
    assert stack.one("Deployment", "shop-worker-default").spec["selector"] in selectors
    assert stack.one("NetworkPolicy", "shop-worker-default").spec["policyTypes"] == ["Ingress", "Egress"]
    assert {flow[1:] for flow in allowed_flows(stack, "team", "egress")} == {("mq", 5672), ("kube-system", 53)}
    assert stack.of_kind("Vhost")[0].spec["name"] == "team.shop"


def test_workers_scale_by_their_own_queues() -> None:
    [scaler] = shop().of_kind("ScaledObject")
    [trigger] = (trigger["metadata"] for trigger in scaler.spec["triggers"])
    assert (scaler.spec["minReplicaCount"], scaler.spec["maxReplicaCount"], trigger["value"]) == (1, 10, "10")
    queues = [queue.spec["name"] for queue in shop().of_kind("Queue")]
    assert [queue for queue in queues if re.search(trigger["queueName"], queue)] == ["celery"]
    assert "replicas" not in shop().one("Deployment", scaler.spec["scaleTargetRef"]["name"]).spec


def test_app_is_monitored_only_with_prometheus() -> None:
    assert "shop" in {rule.metadata["namespace"] for rule in shop().of_kind("PrometheusRule")}
    assert not record(app).of_kind("PrometheusRule")


def test_tls_clients_get_port_and_ca(tmp_path: Path) -> None:
    pem = Authority.create(tmp_path / "ca").certificate.read_text()
    stack = record(lambda: app(broker=existing_broker(tls_ca=pem)))
    variables = secret_values(stack.one("Secret", "shop-worker-default"))
    assert re.fullmatch(r"amqps://.+@mq\.mq\.svc:5671/shop", variables["CELERY_BROKER_URL"])
    assert json.loads(variables["ECO2_CELERY_SETTINGS"])["broker_use_ssl"]["context"]["cadata"] == pem
    assert {flow[2] for flow in allowed_flows(stack, "shop", "egress")} == {53, 5671}


def test_two_apps_share_a_broker_and_nothing_else() -> None:
    def program() -> None:
        broker = existing_broker(cluster=MONITORED)
        full_app("shop", broker)
        full_app("blog", broker)

    stack = record(program)
    objects = [resource for resource in stack.resources if resource.type.startswith("kubernetes:")]
    assert len(objects) == 2 * sum("shop" in resource.urn for resource in objects)
    named = Counter(
        (resource.type, resource.metadata.get("namespace"), resource.metadata["name"]) for resource in objects
    )
    assert max(named.values()) == 1


def test_pod_options_are_applied() -> None:
    pod = Pod(
        uid=1000,
        pull_secrets=["registry"],
        volumes={"/media": core.VolumeArgs(name="media", empty_dir=core.EmptyDirVolumeSourceArgs(size_limit="1Gi"))},
        node_selector={"pool": "work"},
        tolerations=[core.TolerationArgs(key="spot", operator="Exists")],
        service_account="shop",
    )
    stack = record(
        lambda: app(
            image=pulumi.Output.from_input(IMAGE),
            workers={"default": Worker(env={"A": "own"}, options=["--events"]), "gpu": Worker(pod=Pod(uid=7))},
            results=ResultsFromSecret("database", "results"),
            env={"A": "1", "B": "2"},
            secret_env={"KEY": "hush"},
            env_from_secrets=["shop-env"],
            env_from_config_maps=["shop-settings"],
            pod=pod,
        )
    )
    spec = pod_of(stack, "shop-worker-default")
    [container] = spec["containers"]
    env = {
        variable["name"]: variable.get("value") or variable["valueFrom"]["secretKeyRef"]
        for variable in container["env"]
    }
    assert (env["A"], env["B"], env["CELERY_RESULT_BACKEND"]) == ("own", "2", {"name": "database", "key": "results"})
    sources = [source["name"] for entry in container["envFrom"] for source in entry.values()]
    assert sources == ["shop-settings", "shop-env", "shop-worker-default"]
    assert secret_values(stack.one("Secret", "shop-worker-default"))["KEY"] == "hush"
    assert (container["image"], container["command"][-1]) == (IMAGE, "--events")
    assert {"name": "media", "mountPath": "/media"} in container["volumeMounts"]
    assert (spec["securityContext"]["runAsUser"], spec["serviceAccountName"]) == (1000, "shop")
    assert (spec["imagePullSecrets"], spec["nodeSelector"]) == ([{"name": "registry"}], {"pool": "work"})
    assert spec["tolerations"] == [{"key": "spot", "operator": "Exists"}]
    assert pod_of(stack, "shop-worker-gpu")["securityContext"]["runAsUser"] == 7


def test_launcher_supports_oldest_celery_python() -> None:
    for text in processes.launcher_files().values():
        tree = ast.parse(text, feature_version=(3, 9))
        assert not [node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and node.level]


@settings(derandomize=True, max_examples=50)
@given(st.integers(0, 23), st.integers(0, 59), st.integers(1, 59))
def test_duration_parses_hours_minutes_and_seconds(hours: int, minutes: int, seconds: int) -> None:
    text = "".join(f"{number}{unit}" for number, unit in ((hours, "h"), (minutes, "m"), (seconds, "s")) if number)
    assert Worker(longest_task=text).longest_task_seconds == 3600 * hours + 60 * minutes + seconds


def duplicate_publisher() -> None:
    celery_app = app()
    for _ in range(2):
        celery_app.publisher("web", namespace="web")


WRONG: dict[str, Callable[[], object]] = {
    "name must be at most 26": lambda: app("Shop"),
    "broker must be RabbitMQ": lambda: app(broker="amqp://user:hush@host"),
    "a namespace other than its broker's": lambda: app("mq"),
    "needs a tag other than latest": lambda: app(image="shop"),
    "image must be a name": lambda: app(image=None),
    "what celery --app takes": lambda: app(app="shop/tasks.py"),
    "at least one set of workers": lambda: app(workers=[Worker()]),
    "name of a set of workers": lambda: app(workers={"high_priority": Worker()}),
    "Rename 'mail-user'": lambda: app(workers={"mail": Worker(), "mail-user": Worker()}),
    "must be Worker": lambda: app(workers={"default": {"queues": ["celery"]}}),
    "beat must be Beat": lambda: app(beat=True),
    "results must be RedisResults": lambda: app(results="redis://:hush@host"),
    "only scale with KEDA": lambda: app(
        broker=existing_broker(cluster=replace(PINNED, keda_namespace="")), workers={"a": Worker(replicas=Scale(1, 2))}
    ),
    "tasks to both": lambda: app(workers={"a": Worker(queues=["mail"]), "b": Worker(queues=["daily.mail"])}),
    "cannot set CELERY_BROKER_URL": lambda: app(env={"CELERY_BROKER_URL": "amqp://user:hush@host"}),
    "needs a string for PORT": lambda: app(env={"PORT": 80}),
    "env_from_secrets must be a list": lambda: app(env_from_secrets="shop-env"),
    "egress must be a list": lambda: app(egress=Egress.internet(443)),
    "needs its pods' labels": lambda: app().publisher("web"),
    "has a publisher 'web' already": duplicate_publisher,
    "queues must be a list": lambda: Worker(queues="celery"),
    "at least one queue": lambda: Worker(queues=[]),
    "must be named by": lambda: Worker(queues=["a,b"]),
    "reserves this one": lambda: Worker(queues=["celery_delayed_3"]),
    "replicas must be a whole number": lambda: Worker(replicas=-1),
    "concurrency must be a whole number": lambda: Worker(concurrency=0),
    "pool must be one of": lambda: Worker(pool="eventlet"),
    r"longest_task must be a time .*got 600": lambda: Worker(longest_task=600),
    r"longest_task must be a time .*got '25h'": lambda: Worker(longest_task="25h"),
    "memory must be a size": lambda: Worker(memory="512m"),
    "cpu must be a number of cores": lambda: Worker(cpu="1Gi"),
    "use the argument queues": lambda: Worker(options=["-Qmail"]),
    "use the argument beat": lambda: Worker(options=["--beat"]),
    "maximum must be a whole number from 3": lambda: Scale(3, 2),
    "must be True or False": lambda: RedisResults(high_availability="no"),
    "storage must be a size": lambda: Beat(storage="1GB"),
    "twice its memory": lambda: RedisResults(memory="4Gi"),
    "not the URL itself": lambda: ResultsFromSecret("redis://:hush@host"),
    "NAME.NAMESPACE": lambda: Egress.service("db.example.com", 5432),
    "at least one port": lambda: Egress.internet(),
    "port must be a whole number": lambda: Egress.internet(70000),
    "takes a network": lambda: Egress.addresses("db.example.com", 5432),
    "uid must be a whole number from 1": lambda: Pod(uid=0),
    "an absolute folder": lambda: Pod(volumes={"/tmp": core.VolumeArgs(name="own")}),
    "a volume called 'tmp'": lambda: Pod(volumes={"/data": core.VolumeArgs(name="tmp")}),
}


@pytest.mark.parametrize("message", WRONG)
def test_invalid_argument_error_hides_password(message: str) -> None:
    with pytest.raises(SettingsError, match=message) as refused:
        record(WRONG[message])
    assert re.fullmatch(r"((?!\. [A-Z]).)+\.", str(refused.value))
    assert "hush" not in str(refused.value)
