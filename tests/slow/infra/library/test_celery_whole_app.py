"""Tests what ``CeleryApp`` declares for a web process, a migration, stores, Flower and shared folders."""

import functools
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest
from eco2 import (
    Beat,
    Flower,
    HTTPRoute,
    Ingress,
    Migration,
    Pod,
    Redis,
    RedisResults,
    Scale,
    SharedVolume,
    Web,
    Worker,
)
from pulumi_kubernetes.core import v1 as core

from infra.library.celery.hook import IMPORT_FOLDERS
from infra.library.engine.errors import SettingsError
from tests.common.infra.celery_app import app, existing_broker, secret_values
from tests.common.infra.whole_app import (
    DEPLOYMENTS,
    GUNICORN,
    MIGRATE,
    container,
    database,
    peers,
    pod,
    record_full_app,
    shop,
    workload,
)
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED

PROCESSES = (*DEPLOYMENTS, "shop-migrate")
EVERYBODY = {"every namespace", "0.0.0.0/0", "::/0"}


def labels(stack: Recording, name: str) -> dict[str, str]:
    return dict(workload(stack, name).spec["template"]["metadata"]["labels"])


def callers(stack: Recording, name: str, port: int) -> set[str]:
    return peers(stack, "shop", labels(stack, name), "ingress", port)


@pytest.mark.parametrize("name", PROCESSES)
def test_every_process_gets_hook_stores_and_own_broker_user(name: str) -> None:
    variables = secret_values(shop().one("Secret", name))
    main_container = container(shop(), name)
    assert main_container["envFrom"] == [{"secretRef": {"name": name}}]
    assert {mount["mountPath"] for mount in main_container["volumeMounts"]} >= set(IMPORT_FOLDERS)
    assert urlsplit(variables["CELERY_BROKER_URL"]).username == f"shop.{name}"
    owner, cache = (
        secret_values(shop().one("Secret", *secret))["password"] for secret in (("db-owner",), ("cache", "cache"))
    )
    assert variables["DATABASE_URL"] == f"postgresql://app:{owner}@db-rw.db.svc:5432/app"
    assert variables["REDIS_URL"] == f"redis://:{cache}@cache.cache.svc:6379/0"
    assert variables["SECRET_KEY"] == secret_values(shop().one("Secret", "shop-secret-secret-key"))["password"]


def test_generated_secrets_are_long_stable_and_not_exposed() -> None:
    names = ("db-password", "cache-password", "shop-secret-secret-key", "shop-flower-login-password")
    kept = [shop().one("Secret", name) for name in names]
    generated = [secret_values(secret)["password"] for secret in kept]
    assert [len(value) for value in generated] == [48, 48, 64, 48]
    assert all(secret.keeps == {"data"} for secret in kept)
    assert not [resource.urn for resource in shop().resources for value in generated if value in str(resource.inputs)]


def test_stores_admit_only_app_processes() -> None:
    instances = {"cnpg.io/cluster": "db"}
    servers = shop().one("StatefulSet", "cache").spec["template"]["metadata"]["labels"]
    assert peers(shop(), "db", instances, "ingress", 5432) == {*PROCESSES, "shop-exec", "db"}
    assert peers(shop(), "cache", servers, "ingress", 6379) == {*PROCESSES, "shop-exec"}
    for name in PROCESSES:
        assert peers(shop(), "shop", labels(shop(), name), "egress", 5432) == {"db"}
        assert peers(shop(), "shop", labels(shop(), name), "egress", 6379) == {"cache"}


def test_database_in_shared_namespace_gets_no_network_policy() -> None:
    stack = record(lambda: app(uses={"DATABASE_URL": database(create_namespaces=False)}))
    assert not [policy for policy in stack.of_kind("NetworkPolicy") if policy.metadata["namespace"] == "db"]


def test_store_address_is_available_in_parts_and_other_formats() -> None:
    def program() -> None:
        db = database(password="a/b@c", database="shop")
        cache = Redis("cache", high_availability=True)
        parts = {name: db.format(f"{{{name.lower()}}}") for name in ("HOST", "PORT", "USER", "PASSWORD", "DATABASE")}
        backend = db.format("db+postgresql://{user}:{password}@{host}/{database}")
        app(uses={**parts, "CELERY_RESULT_BACKEND": backend, "SENTINELS": cache.format("{primary_name} {sentinels}")})

    stack = record(program)
    variables = secret_values(stack.one("Secret", "shop-worker-default"))
    expected = {"HOST": "db-rw.db.svc", "PORT": "5432", "USER": "app", "PASSWORD": "a/b@c", "DATABASE": "shop"}
    assert variables.items() >= expected.items()
    backend = urlsplit(variables["CELERY_RESULT_BACKEND"])
    assert (backend.hostname, unquote(backend.password or "")) == ("db-rw.db.svc", "a/b@c")
    assert variables["SENTINELS"].startswith("cache cache-sentinel-0.cache.svc:26379,")
    sentinels = stack.one("StatefulSet", "cache-sentinel").spec["template"]["metadata"]["labels"]
    assert "shop-worker-default" in peers(stack, "cache", sentinels, "ingress", 26379)


def test_migration_runs_after_stores_and_before_pods() -> None:
    job = workload(shop(), "shop-migrate")
    for store in (shop().one("Cluster", "db"), shop().one("StatefulSet", "cache")):
        assert store in shop().dependencies_of(job)
    for name in DEPLOYMENTS:
        for later in (workload(shop(), name), shop().one("Secret", name)):
            assert job in shop().dependencies_of(later)
    assert workload(shop(), "shop-worker-default") in shop().dependencies_of(workload(shop(), "shop-web"))


def test_failed_migration_exposes_log_and_reruns() -> None:
    job = workload(shop(), "shop-migrate")
    main_container = container(shop(), "shop-migrate")
    assert (main_container["command"], main_container["terminationMessagePolicy"]) == (MIGRATE, "FallbackToLogsOnError")
    assert job.metadata["annotations"] == {"pulumi.com/replaceUnready": "true"}
    slow = record_full_app(migrate=Migration(MIGRATE, timeout="2h", memory="3Gi"))
    assert workload(slow, "shop-migrate").spec["activeDeadlineSeconds"] == 7200
    assert container(slow, "shop-migrate")["resources"]["limits"]["memory"] == "3Gi"


def test_web_rollout_has_no_downtime() -> None:
    spec = workload(shop(), "shop-web").spec
    main_container = container(shop(), "shop-web")
    assert spec["strategy"]["rollingUpdate"] == {"maxSurge": 1, "maxUnavailable": 0}
    assert spec["minReadySeconds"] > 0
    assert (
        0
        < main_container["lifecycle"]["preStop"]["sleep"]["seconds"]
        < pod(shop(), "shop-web")["terminationGracePeriodSeconds"]
    )
    assert all("tcpSocket" in main_container[f"{kind}Probe"] for kind in ("startup", "readiness", "liveness"))
    assert shop().one("PodDisruptionBudget", "shop-web")
    assert shop().one("Service", "shop-web").spec["ports"] == [{"name": "http", "port": 80, "targetPort": "http"}]


@pytest.mark.parametrize(("host", "sent"), [("", "localhost"), ("shop.example", "shop.example")])
def test_health_path_uses_hostname_and_is_not_liveness_probe(host: str, sent: str) -> None:
    main_container = container(
        record(lambda: app(web=Web(GUNICORN, port=5000, health_path="/up/", host=host))), "shop-web"
    )
    assert main_container["ports"] == [{"name": "http", "containerPort": 5000}]
    for kind in ("startupProbe", "readinessProbe"):
        assert main_container[kind]["httpGet"]["path"] == "/up/"
        assert {"name": "Host", "value": sent} in main_container[kind]["httpGet"]["httpHeaders"]
    assert "tcpSocket" in main_container["livenessProbe"]


def test_web_process_scales_by_cpu_without_keda() -> None:
    broker = functools.partial(existing_broker, cluster=replace(PINNED, keda_namespace=""))
    stack = record(lambda: app(broker=broker(), web=Web(GUNICORN, replicas=Scale(2, 6))))
    scaler = stack.one("HorizontalPodAutoscaler", "shop-web").spec
    assert (scaler["minReplicas"], scaler["maxReplicas"], scaler["scaleTargetRef"]["name"]) == (2, 6, "shop-web")
    assert "replicas" not in workload(stack, "shop-web").spec


def test_nothing_is_public_without_a_host() -> None:
    assert not shop().of_kind("Ingress") + shop().of_kind("HTTPRoute")
    assert callers(shop(), "shop-web", 8000) == {"shop-worker-default", "shop-exec"}
    assert not callers(shop(), "shop-flower", 5555)


def test_host_creates_tls_ingress_and_network_policy() -> None:
    stack = record(lambda: app(web=Web(GUNICORN, host="shop.example")))
    spec = stack.one("Ingress", "shop-web").spec
    assert spec["tls"] == [{"hosts": ["shop.example"], "secretName": "shop-web-tls"}]
    [rule] = spec["rules"]
    assert rule["host"] == "shop.example"
    assert rule["http"]["paths"][0]["backend"]["service"] == {"name": "shop-web", "port": {"number": 80}}
    assert callers(stack, "shop-web", 8000) == {*EVERYBODY, "shop-worker-default", "shop-exec"}


def test_network_policy_allows_cert_manager_challenge() -> None:
    route = Ingress(class_name="nginx", issuer="letsencrypt", tls_secret="tls", annotations={"size": "1g"})
    stack = record(lambda: app(web=Web(GUNICORN, host="shop.example", route=route)))
    ingress = stack.one("Ingress", "shop-web")
    assert ingress.metadata["annotations"].items() >= {
        ("cert-manager.io/cluster-issuer", "letsencrypt"),
        ("size", "1g"),
    }
    assert (ingress.spec["ingressClassName"], ingress.spec["tls"][0]["secretName"]) == ("nginx", "tls")
    assert peers(stack, "shop", {"acme.cert-manager.io/http01-solver": "true"}, "ingress", 8089) == EVERYBODY


def test_http_route_can_restrict_clients_to_gateway() -> None:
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
    password = secret_values(shop().one("Secret", "shop-flower-login-password"))["password"]
    logins = {name: secret_values(shop().one("Secret", name)).get("FLOWER_BASIC_AUTH") for name in PROCESSES}
    assert logins == dict.fromkeys(PROCESSES) | {"shop-flower": f"admin:{password}"}
    tagged = {user.metadata["name"]: user.spec["tags"] for user in shop().of_kind("User") if "tags" in user.spec}
    assert tagged == {"shop-flower": ["management"]}
    assert peers(shop(), "mq", {"app.kubernetes.io/name": "mq"}, "ingress", 15672) == {"shop-flower"}


@pytest.mark.parametrize("name", PROCESSES)
def test_every_command_runs_behind_the_entrypoint(name: str) -> None:
    words = container(shop(), name)["command"]
    of_image = container(shop(entrypoint=True), name)
    named = container(shop(entrypoint=("uv", "run")), name)
    assert (of_image.get("command"), of_image["args"]) == (None, words)
    assert (named["command"], named.get("args")) == (["uv", "run", *words], None)


@pytest.mark.parametrize("entrypoint", [False, True, ["uv", "run"]])
def test_web_without_command_uses_image_default(entrypoint: Any) -> None:
    main_container = container(record(lambda: app(web=Web(), entrypoint=entrypoint)), "shop-web")
    assert not main_container.keys() & {"command", "args"}


def test_single_node_volume_colocates_pods_without_disruption_budget() -> None:
    cluster = replace(PINNED, node_domain="data", protect_data=True, storage_class="gp3")
    shared = SharedVolume(["/app/media/", "/app/exports"], storage="5Gi")
    parts = {"web": Web(GUNICORN, replicas=2), "migrate": MIGRATE, "beat": Beat(), "flower": Flower()}
    stack = record(lambda: app(broker=existing_broker(cluster=cluster), shared=shared, **parts))
    claim = stack.one("PersistentVolumeClaim", "shop-shared")
    assert (claim.spec["accessModes"], claim.spec["storageClassName"], claim.protected) == (
        ["ReadWriteOnce"],
        "gp3",
        True,
    )
    for name in PROCESSES:
        spec = pod(stack, name)
        [term] = spec["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert all(
            term["labelSelector"]["matchLabels"].items() <= labels(stack, process).items() for process in PROCESSES
        )
        assert "nodeAffinity" in spec["affinity"]
        assert "topologySpreadConstraints" not in spec
        [volume] = (
            volume for volume in spec["volumes"] if volume.get("persistentVolumeClaim") == {"claimName": "shop-shared"}
        )
        mounts = [mount for mount in container(stack, name)["volumeMounts"] if mount["name"] == volume["name"]]
        assert {mount["mountPath"]: mount["subPath"] for mount in mounts} == {
            "/app/media": "app/media",
            "/app/exports": "app/exports",
        }
    assert not stack.of_kind("PodDisruptionBudget")


def test_pods_that_share_a_network_file_system_are_spread() -> None:
    stack = record_full_app(shared=SharedVolume(["/media"], storage_class="efs", read_write_many=True))
    claim = stack.one("PersistentVolumeClaim", "shop-shared").spec
    assert (claim["accessModes"], claim["storageClassName"]) == (["ReadWriteMany"], "efs")
    assert "affinity" not in pod(stack, "shop-web")
    assert "topologySpreadConstraints" in pod(stack, "shop-web")


def test_writable_folders_are_per_pod() -> None:
    stack = record(lambda: app(web=Web(GUNICORN, pod=Pod(writable=["/app/static", "/home/app"]))))
    empty = {volume["name"] for volume in pod(stack, "shop-web")["volumes"] if "emptyDir" in volume}
    folders = {mount["mountPath"] for mount in container(stack, "shop-web")["volumeMounts"] if mount["name"] in empty}
    assert folders == {"/tmp", "/app/static", "/home/app"}


def rolling_update(stack: Recording, name: str = "shop-worker-default") -> tuple[int, int]:
    strategy = workload(stack, name).spec["strategy"]["rollingUpdate"]
    return strategy["maxSurge"], strategy["maxUnavailable"]


def test_old_worker_stays_until_its_replacement_is_ready() -> None:
    assert rolling_update(shop()) == rolling_update(shop(), "shop-flower") == (1, 0)
    assert {container(shop(), name)["terminationMessagePolicy"] for name in PROCESSES} == {"FallbackToLogsOnError"}


def test_worker_needs_no_extra_pod_without_surge() -> None:
    stack = record(lambda: app(broker=existing_broker(cluster=replace(PINNED, worker_surge=False))))
    assert rolling_update(stack) == (0, 1)


def test_single_worker_releases_its_own_claim_before_it_is_replaced() -> None:
    claim = core.VolumeArgs(name="data", persistent_volume_claim={"claim_name": "data"})
    assert rolling_update(record(lambda: app(pod=Pod(volumes={"/data": claim})))) == (0, 1)


def test_nginx_gets_the_traffic_but_no_secrets_or_other_folders() -> None:
    web = Web(GUNICORN, static={"/static/": "/app/static", "/media/": "/app/media/public"})
    stack = record(lambda: app(web=web, shared=SharedVolume(["/app/media", "/app/exports"])))
    main_container, nginx = pod(stack, "shop-web")["containers"]
    [port] = nginx["ports"]
    assert stack.one("Service", "shop-web").spec["ports"][0]["targetPort"] == port["name"]
    assert main_container["ports"] == [{"name": "app", "containerPort": 8000}]
    assert "shop-worker-default" in callers(stack, "shop-web", port["containerPort"])
    assert "envFrom" not in nginx
    readable = {mount["subPath"]: mount["readOnly"] for mount in nginx["volumeMounts"] if mount["name"] != "tmp"}
    assert readable == {"app/static": True, "app/media": True}


def test_migration_waits_for_extensions() -> None:
    stack = record(lambda: app(migrate=MIGRATE, uses={"DB": database(extensions=["cube", "earthdistance"])}))
    adopted = stack.one("Database", "db")
    assert [extension["name"] for extension in adopted.spec["extensions"]] == ["cube", "earthdistance"]
    assert adopted in stack.dependencies_of(workload(stack, "shop-migrate"))


def test_prometheus_scrapes_flower_on_a_port_that_visitors_cannot_reach() -> None:
    cluster = replace(PINNED, prometheus_namespace="metrics")
    flower = Flower(host="flower.example", clients=["edge"])
    stack = record(lambda: app(broker=existing_broker(cluster=cluster), flower=flower))
    monitor = stack.one("ServiceMonitor", "shop-tasks").spec
    service = stack.one("Service", "shop-tasks-metrics")
    assert monitor["selector"]["matchLabels"].items() <= service.metadata["labels"].items()
    assert service.spec["selector"] == stack.one("Service", "shop-flower").spec["selector"]
    [port] = service.spec["ports"]
    assert monitor["endpoints"][0]["port"] == port["name"]
    assert callers(stack, "shop-flower", port["targetPort"]) == {"metrics"}
    assert callers(stack, "shop-flower", 5555) == {"edge"}


def test_solo_pool_has_concurrency_one() -> None:
    main_container = container(record(lambda: app(workers={"default": Worker(pool="solo")})), "shop-worker-default")
    assert {"--pool=solo", "--concurrency=1"} <= set(main_container["command"])


NEAR = core.AffinityArgs(pod_affinity=core.PodAffinityArgs())
WRONG: dict[str, Callable[[], object]] = {
    "static must be a dict": lambda: Web(static=["/app/static"]),
    "static must start with /": lambda: Web(static={"static/": "/app/static"}),
    "and contain only letters": lambda: Web(static={"/static/": '/app"; alias /etc'}),
    "static folders must be an absolute folder": lambda: Web(static={"/static/": "/"}),
    "nginx listens on it": lambda: Web(port=18080, static={"/static/": "/app/static"}),
    "extensions must be a lowercase name": lambda: database(extensions=["PostGIS"]),
    "extensions needs a database other": lambda: database(database="postgres", extensions=["cube"]),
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
    "replicas must be a whole number from 0": lambda: Web(replicas=-1),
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


@pytest.mark.parametrize("message", WRONG)
def test_invalid_argument_error_hides_password(message: str) -> None:
    with pytest.raises(SettingsError, match=message) as refused:
        record(WRONG[message])
    assert re.fullmatch(r"((?!\. [A-Z]).)+\.", str(refused.value))
    assert "hush" not in str(refused.value)
