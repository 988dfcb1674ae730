"""Tests what ``CeleryApp`` declares for a web process, a migration, stores, Flower and shared folders."""

import functools
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest
from pulumi_kubernetes.core import v1 as core

from infra import (
    Beat,
    Flower,
    HTTPRoute,
    Ingress,
    Migration,
    Pod,
    PostgreSQL,
    Redis,
    RedisResults,
    Scale,
    SharedVolume,
    Web,
    Worker,
)
from infra.library.celery._hook import IMPORT_FOLDERS
from infra.library.checks import SettingsError
from tests.unit.conftest import PINNED, Made, Recording, record
from tests.unit.infra.library.test_celery_app import NAME, app, existing, values

GUNICORN, MIGRATE = ["gunicorn", "shop.wsgi"], ["python", "manage.py", "migrate"]
DEPLOYMENTS = ("shop-worker-default", "shop-beat", "shop-web", "shop-flower")
PROCESSES = (*DEPLOYMENTS, "shop-migrate")
EVERYBODY = {"every namespace", "0.0.0.0/0", "::/0"}


def database(**arguments: Any) -> PostgreSQL:
    return PostgreSQL("db", **{"instances": 1, "install_operator": False, **arguments})


def whole(**arguments: Any) -> Recording:
    def program() -> None:
        uses = {"DATABASE_URL": database(), "REDIS_URL": Redis("cache")}
        parts = {"web": Web(GUNICORN, replicas=2), "migrate": MIGRATE, "beat": Beat(), "flower": Flower()}
        app(uses=uses, generated_secrets=["SECRET_KEY"], **parts | arguments)

    return record(program)


shop = functools.cache(whole)


def workload(stack: Recording, name: str) -> Made:
    return stack.one("Deployment" if name in DEPLOYMENTS else "Job", name)


def pod(stack: Recording, name: str) -> dict[str, Any]:
    return dict(workload(stack, name).spec["template"]["spec"])


def container(stack: Recording, name: str) -> dict[str, Any]:
    [only] = pod(stack, name)["containers"]
    return dict(only)


def peers(stack: Recording, namespace: str, labels: dict[str, str], direction: str, port: int) -> set[str]:
    """Returns the components, namespaces or CIDRs that the policies for ``labels`` allow on a port."""

    def called(peer: dict[str, Any]) -> str:
        if "ipBlock" in peer:
            return str(peer["ipBlock"]["cidr"])
        space = peer["namespaceSelector"].get("matchLabels", {}).get(NAME, "every namespace")
        own = peer.get("podSelector", {}).get("matchLabels", {})
        return str(own.get("app.kubernetes.io/component", space) if space == "shop" else space)

    return {
        called(peer)
        for policy in stack.of_kind("NetworkPolicy")
        if policy.metadata["namespace"] == namespace
        if policy.spec["podSelector"].get("matchLabels", {}).items() <= labels.items()
        for rule in policy.spec.get(direction, ())
        if port in (one["port"] for one in rule["ports"])
        for peer in rule["to" if direction == "egress" else "from"]
    }


def labels(stack: Recording, name: str) -> dict[str, str]:
    return dict(workload(stack, name).spec["template"]["metadata"]["labels"])


def callers(stack: Recording, name: str, port: int) -> set[str]:
    return peers(stack, "shop", labels(stack, name), "ingress", port)


@pytest.mark.parametrize("name", PROCESSES)
def test_every_process_gets_the_hook_the_stores_and_a_broker_user_of_its_own(name: str) -> None:
    given, own = values(shop().one("Secret", name)), container(shop(), name)
    assert own["envFrom"] == [{"secretRef": {"name": name}}]
    assert {mount["mountPath"] for mount in own["volumeMounts"]} >= set(IMPORT_FOLDERS)
    assert urlsplit(given["CELERY_BROKER_URL"]).username == f"shop.{name}"
    owner, cache = (values(shop().one("Secret", *secret))["password"] for secret in (("db-owner",), ("cache", "cache")))
    assert given["DATABASE_URL"] == f"postgresql://app:{owner}@db-rw.db.svc:5432/app"
    assert given["REDIS_URL"] == f"redis://:{cache}@cache.cache.svc:6379/0"
    assert given["SECRET_KEY"] == values(shop().one("Secret", "shop-secret-secret-key"))["password"]


def test_generated_values_are_long_are_kept_and_are_in_secrets_only() -> None:
    names = ("db-password", "cache-password", "shop-secret-secret-key", "shop-flower-login-password")
    kept = [shop().one("Secret", name) for name in names]
    generated = [values(one)["password"] for one in kept]
    assert [len(one) for one in generated] == [48, 48, 64, 48]
    assert all(one.keeps == {"data"} for one in kept)
    assert not [one.urn for one in shop().made for value in generated if value in str(one.inputs)]


def test_the_stores_admit_the_apps_processes_and_nobody_else() -> None:
    instances = {"cnpg.io/cluster": "db"}
    servers = shop().one("StatefulSet", "cache").spec["template"]["metadata"]["labels"]
    assert peers(shop(), "db", instances, "ingress", 5432) == {*PROCESSES, "db"}
    assert peers(shop(), "cache", servers, "ingress", 6379) == set(PROCESSES)
    for name in PROCESSES:
        assert peers(shop(), "shop", labels(shop(), name), "egress", 5432) == {"db"}
        assert peers(shop(), "shop", labels(shop(), name), "egress", 6379) == {"cache"}


def test_a_database_in_a_namespace_of_others_gets_no_policy_that_would_shut_them_out() -> None:
    stack = record(lambda: app(uses={"DATABASE_URL": database(create_namespaces=False)}))
    assert not [one for one in stack.of_kind("NetworkPolicy") if one.metadata["namespace"] == "db"]


def test_an_app_can_have_a_stores_address_in_parts_or_in_another_form() -> None:
    def program() -> None:
        db, cache = database(password="a/b@c", database="shop"), Redis("cache", high_availability=True)
        parts = {name: db.format(f"{{{name.lower()}}}") for name in ("HOST", "PORT", "USER", "PASSWORD", "DATABASE")}
        backend = db.format("db+postgresql://{user}:{password}@{host}/{database}")
        app(uses={**parts, "CELERY_RESULT_BACKEND": backend, "SENTINELS": cache.format("{primary_name} {sentinels}")})

    stack = record(program)
    given = values(stack.one("Secret", "shop-worker-default"))
    expected = {"HOST": "db-rw.db.svc", "PORT": "5432", "USER": "app", "PASSWORD": "a/b@c", "DATABASE": "shop"}
    assert given.items() >= expected.items()
    backend = urlsplit(given["CELERY_RESULT_BACKEND"])
    assert (backend.hostname, unquote(backend.password or "")) == ("db-rw.db.svc", "a/b@c")
    assert given["SENTINELS"].startswith("cache cache-sentinel-0.cache.svc:26379,")
    sentinels = stack.one("StatefulSet", "cache-sentinel").spec["template"]["metadata"]["labels"]
    assert "shop-worker-default" in peers(stack, "cache", sentinels, "ingress", 26379)


def test_the_migration_comes_after_the_stores_and_before_every_pod_and_its_variables() -> None:
    job = workload(shop(), "shop-migrate")
    for store in (shop().one("Cluster", "db"), shop().one("StatefulSet", "cache")):
        assert store in shop().needed_by(job)
    for name in DEPLOYMENTS:
        for later in (workload(shop(), name), shop().one("Secret", name)):
            assert job in shop().needed_by(later)
    assert workload(shop(), "shop-worker-default") in shop().needed_by(workload(shop(), "shop-web"))


def test_a_migration_that_fails_leaves_its_log_for_pulumi_and_runs_again() -> None:
    job, own = workload(shop(), "shop-migrate"), container(shop(), "shop-migrate")
    assert (own["command"], own["terminationMessagePolicy"]) == (MIGRATE, "FallbackToLogsOnError")
    assert job.metadata["annotations"] == {"pulumi.com/replaceUnready": "true"}
    slow = whole(migrate=Migration(MIGRATE, timeout="2h", memory="3Gi"))
    assert workload(slow, "shop-migrate").spec["activeDeadlineSeconds"] == 7200
    assert container(slow, "shop-migrate")["resources"]["limits"]["memory"] == "3Gi"


def test_an_old_web_pod_goes_only_when_a_new_one_has_stayed_ready_and_routes_have_settled() -> None:
    spec, own = workload(shop(), "shop-web").spec, container(shop(), "shop-web")
    assert spec["strategy"]["rollingUpdate"] == {"maxSurge": 1, "maxUnavailable": 0}
    assert spec["minReadySeconds"] > 0
    assert (
        0 < own["lifecycle"]["preStop"]["sleep"]["seconds"] < pod(shop(), "shop-web")["terminationGracePeriodSeconds"]
    )
    assert all("tcpSocket" in own[f"{kind}Probe"] for kind in ("startup", "readiness", "liveness"))
    assert shop().one("PodDisruptionBudget", "shop-web")
    assert shop().one("Service", "shop-web").spec["ports"] == [{"name": "http", "port": 80, "targetPort": "http"}]


@pytest.mark.parametrize(("host", "sent"), [("", "localhost"), ("shop.example", "shop.example")])
def test_a_health_page_is_requested_by_a_hostname_and_restarts_no_pod(host: str, sent: str) -> None:
    own = container(record(lambda: app(web=Web(GUNICORN, port=5000, health_path="/up/", host=host))), "shop-web")
    assert own["ports"] == [{"name": "http", "containerPort": 5000}]
    for kind in ("startupProbe", "readinessProbe"):
        assert own[kind]["httpGet"]["path"] == "/up/"
        assert {"name": "Host", "value": sent} in own[kind]["httpGet"]["httpHeaders"]
    assert "tcpSocket" in own["livenessProbe"]


def test_the_web_process_scales_by_cpu_without_keda() -> None:
    broker = functools.partial(existing, cluster=replace(PINNED, keda_namespace=""))
    stack = record(lambda: app(broker=broker(), web=Web(GUNICORN, replicas=Scale(2, 6))))
    scaler = stack.one("HorizontalPodAutoscaler", "shop-web").spec
    assert (scaler["minReplicas"], scaler["maxReplicas"], scaler["scaleTargetRef"]["name"]) == (2, 6, "shop-web")
    assert "replicas" not in workload(stack, "shop-web").spec


def test_nothing_is_public_without_a_host() -> None:
    assert not shop().of_kind("Ingress") + shop().of_kind("HTTPRoute")
    assert callers(shop(), "shop-web", 8000) == {"shop-worker-default"}
    assert not callers(shop(), "shop-flower", 5555)


def test_a_host_gets_an_ingress_with_tls_and_a_way_in() -> None:
    stack = record(lambda: app(web=Web(GUNICORN, host="shop.example")))
    spec = stack.one("Ingress", "shop-web").spec
    assert spec["tls"] == [{"hosts": ["shop.example"], "secretName": "shop-web-tls"}]
    [rule] = spec["rules"]
    assert rule["host"] == "shop.example"
    assert rule["http"]["paths"][0]["backend"]["service"] == {"name": "shop-web", "port": {"number": 80}}
    assert callers(stack, "shop-web", 8000) == {*EVERYBODY, "shop-worker-default"}


def test_cert_manager_can_answer_its_challenge_in_the_closed_namespace() -> None:
    route = Ingress(class_name="nginx", issuer="letsencrypt", tls_secret="tls", annotations={"size": "1g"})
    stack = record(lambda: app(web=Web(GUNICORN, host="shop.example", route=route)))
    ingress = stack.one("Ingress", "shop-web")
    assert ingress.metadata["annotations"].items() >= {
        ("cert-manager.io/cluster-issuer", "letsencrypt"),
        ("size", "1g"),
    }
    assert (ingress.spec["ingressClassName"], ingress.spec["tls"][0]["secretName"]) == ("nginx", "tls")
    assert peers(stack, "shop", {"acme.cert-manager.io/http01-solver": "true"}, "ingress", 8089) == EVERYBODY


def test_a_gateway_gets_a_route_and_can_be_the_only_client() -> None:
    flower = Flower(host="flower.example", route=HTTPRoute("edge/main", "https"), clients=["edge"])
    stack = record(lambda: app(flower=flower))
    assert stack.one("HTTPRoute", "shop-flower").spec == {
        "parentRefs": [{"namespace": "edge", "name": "main", "sectionName": "https"}],
        "hostnames": ["flower.example"],
        "rules": [{"backendRefs": [{"name": "shop-flower", "port": 80}]}],
    }
    assert not stack.of_kind("Ingress")
    assert callers(stack, "shop-flower", 5555) == {"edge"}


def test_only_flower_has_its_login_and_may_use_the_management_api() -> None:
    password = values(shop().one("Secret", "shop-flower-login-password"))["password"]
    logins = {name: values(shop().one("Secret", name)).get("FLOWER_BASIC_AUTH") for name in PROCESSES}
    assert logins == dict.fromkeys(PROCESSES) | {"shop-flower": f"admin:{password}"}
    tagged = {one.metadata["name"]: one.spec["tags"] for one in shop().of_kind("User") if "tags" in one.spec}
    assert tagged == {"shop-flower": ["management"]}
    assert peers(shop(), "mq", {"app.kubernetes.io/name": "mq"}, "ingress", 15672) == {"shop-flower"}


@pytest.mark.parametrize("name", PROCESSES)
def test_every_command_runs_behind_the_entrypoint(name: str) -> None:
    words = container(shop(), name)["command"]
    of_image, named = container(shop(entrypoint=True), name), container(shop(entrypoint=("uv", "run")), name)
    assert (of_image.get("command"), of_image["args"]) == (None, words)
    assert (named["command"], named.get("args")) == (["uv", "run", *words], None)


@pytest.mark.parametrize("entrypoint", [False, True, ["uv", "run"]])
def test_a_web_process_without_a_command_runs_as_its_image_says(entrypoint: Any) -> None:
    own = container(record(lambda: app(web=Web(), entrypoint=entrypoint)), "shop-web")
    assert not own.keys() & {"command", "args"}


def test_pods_that_share_a_single_node_volume_stay_together_and_block_no_drain() -> None:
    cluster = replace(PINNED, node_domain="data", protect_data=True, storage_class="gp3")
    shared = SharedVolume(["/app/media/", "/app/exports"], storage="5Gi")
    parts = {"web": Web(GUNICORN, replicas=2), "migrate": MIGRATE, "beat": Beat(), "flower": Flower()}
    stack = record(lambda: app(broker=existing(cluster=cluster), shared=shared, **parts))
    claim = stack.one("PersistentVolumeClaim", "shop-shared")
    assert (claim.spec["accessModes"], claim.spec["storageClassName"], claim.protected) == (
        ["ReadWriteOnce"],
        "gp3",
        True,
    )
    for name in PROCESSES:
        spec = pod(stack, name)
        [term] = spec["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert all(term["labelSelector"]["matchLabels"].items() <= labels(stack, one).items() for one in PROCESSES)
        assert "nodeAffinity" in spec["affinity"]
        assert "topologySpreadConstraints" not in spec
        [volume] = (one for one in spec["volumes"] if one.get("persistentVolumeClaim") == {"claimName": "shop-shared"})
        mounts = [one for one in container(stack, name)["volumeMounts"] if one["name"] == volume["name"]]
        assert {one["mountPath"]: one["subPath"] for one in mounts} == {
            "/app/media": "app/media",
            "/app/exports": "app/exports",
        }
    assert not stack.of_kind("PodDisruptionBudget")


def test_pods_that_share_a_network_file_system_are_spread() -> None:
    stack = whole(shared=SharedVolume(["/media"], storage_class="efs", read_write_many=True))
    claim = stack.one("PersistentVolumeClaim", "shop-shared").spec
    assert (claim["accessModes"], claim["storageClassName"]) == (["ReadWriteMany"], "efs")
    assert "affinity" not in pod(stack, "shop-web")
    assert "topologySpreadConstraints" in pod(stack, "shop-web")


def test_writable_folders_are_a_pods_own() -> None:
    stack = record(lambda: app(web=Web(GUNICORN, pod=Pod(writable=["/app/static", "/home/app"]))))
    empty = {one["name"] for one in pod(stack, "shop-web")["volumes"] if "emptyDir" in one}
    folders = {one["mountPath"] for one in container(stack, "shop-web")["volumeMounts"] if one["name"] in empty}
    assert folders == {"/tmp", "/app/static", "/home/app"}


def test_the_pool_solo_takes_one_task_at_a_time() -> None:
    own = container(record(lambda: app(workers={"default": Worker(pool="solo")})), "shop-worker-default")
    assert {"--pool=solo", "--concurrency=1"} <= set(own["command"])


NEAR = core.AffinityArgs(pod_affinity=core.PodAffinityArgs())
WRONG: dict[str, Callable[[], object]] = {
    "web must be Web": lambda: app(web=GUNICORN),
    "flower must be Flower": lambda: app(flower=True),
    "shared must be SharedVolume": lambda: app(shared="/media"),
    "Web's command must be a list of words": lambda: Web("gunicorn --password=hush"),
    "each word as a string of its own": lambda: Web(["gunicorn shop.wsgi"]),
    "migration's command must be a list": lambda: app(migrate="python manage.py migrate"),
    "migration needs a command": lambda: app(migrate=[]),
    "timeout must be a time": lambda: Migration(MIGRATE, timeout=600),
    "entrypoint must be a list": lambda: app(entrypoint="/entrypoint"),
    "port must be a whole number": lambda: Web(port="8000"),
    "replicas must be a whole number from 1": lambda: Web(replicas=0),
    "scales by CPU": lambda: Web(replicas=Scale(0, 3)),
    "health_path must be a path": lambda: Web(health_path="health"),
    "host must be a lowercase hostname.*https": lambda: Web(host="https://shop.example/"),
    "host must be a lowercase hostname.*10": lambda: Web(host="10.0.0.1"),
    "route needs a host": lambda: Web(route=Ingress()),
    "route must be Ingress": lambda: Web(host="shop.example", route="nginx"),
    "clients must be a list": lambda: Web(clients="edge"),
    "namespace of the proxy": lambda: Web(host="shop.example", clients=[]),
    "issuer must be the name": lambda: Ingress(issuer="Let's Encrypt"),
    "NAMESPACE/NAME": lambda: HTTPRoute("main"),
    "cannot have --basic-auth": lambda: Flower(options=["--basic_auth=me:hush"]),
    "must be a PostgreSQL, a Redis": lambda: app(uses={"DATABASE_URL": "postgresql://me:hush@host"}),
    "uses must be a dict": lambda: app(uses=[database()]),
    "unknown field {name}": lambda: database().format("{name}"),
    "other braces doubled": lambda: database().format("hush}"),
    "no single URL": lambda: app(uses={"REDIS_URL": Redis("cache", high_availability=True)}),
    "a namespace other than the app's": lambda: app(uses={"REDIS_URL": Redis("shop")}),
    "Set URL in only one of": lambda: app(uses={"URL": database()}, secret_env={"URL": "hush"}),
    "cannot set CELERY_RESULT_BACKEND": lambda: app(uses={"CELERY_RESULT_BACKEND": database()}, results=RedisResults()),
    "generated_secrets must be a list": lambda: app(generated_secrets="KEY"),
    "differ in more than case": lambda: app(generated_secrets=["KEY", "key"]),
    "folders must be a list": lambda: SharedVolume("/media"),
    "at least one folder": lambda: SharedVolume([]),
    "absolute folder.*'media'": lambda: SharedVolume(["media"]),
    "absolute folder.*'/data'": lambda: app(shared=SharedVolume(["/data"]), pod=Pod(writable=["/data/"])),
    "pod_affinity only if": lambda: app(shared=SharedVolume(["/data"]), pod=Pod(affinity=NEAR)),
}


@pytest.mark.parametrize("said", WRONG)
def test_a_wrong_argument_gets_one_sentence_without_a_password(said: str) -> None:
    with pytest.raises(SettingsError, match=said) as refused:
        record(WRONG[said])
    assert re.fullmatch(r"((?!\. [A-Z]).)+\.", str(refused.value))
    assert "hush" not in str(refused.value)
