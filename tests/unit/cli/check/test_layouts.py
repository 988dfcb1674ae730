"""Tests which files `eco2 check` takes to belong together. tests/slow/cli/check has generated repositories."""

import json

import pytest

from tests.unit.cli.check.conftest import write_files
from tests.unit.cli.check.samples import BINDINGS, EXCHANGES, MANIFESTS, QUEUES, SOUND, VHOSTS, inside, manifest

BROKER, DEAD, WORK, PARKED, BINDING = MANIFESTS.values()
LOST = ["mistake no-route:work"]
CHART = {"helmCharts": [{"name": "grafana"}]}


def join(*texts: str) -> str:
    return "---\n".join(texts)


def queue(name: str, **spec) -> str:
    return manifest("Queue", name, name=name, durable=True, **spec)


def move(text: str, namespace: str) -> str:
    return text.replace("metadata:\n", f"metadata:\n  namespace: {namespace}\n")


def kustomize(folder: str, *texts: str, **fields) -> dict:
    return inside(folder, {"mq.yaml": join(*texts), "kustomization.yaml": {"resources": ["mq.yaml"]} | fields})


def deploy_apps(platforms: list[str], apps: list[str]) -> dict:
    """Only the overlays at the same index fit each other."""
    files = {}
    for number, (platform, app) in enumerate(zip(platforms, apps, strict=True)):
        exchange = f": exchange{number}"
        files |= kustomize(f"infra/{platform}", BROKER, DEAD.replace(": dead", exchange))
        files |= kustomize(f"apps/shop/{app}", join(WORK, PARKED, BINDING).replace(": dead", exchange))
    return files


BROKEN = kustomize("shop", BROKER, DEAD, WORK, PARKED)
LAYOUTS = {
    "regions": (deploy_apps(["prod-eu", "prod-us"], ["prod-eu", "prod-us"]), []),
    "nested regions": (deploy_apps(*[["dev/eu", "dev/us", "prod/eu", "prod/us"]] * 2), []),
    "uneven depth": (deploy_apps(*[["staging", "prod/eu", "prod/us"]] * 2), []),
    "abbreviations": (deploy_apps(["development", "staging", "production"], ["dev", "stg", "prod"]), []),
    "words in names": (
        {"order-acceptance.yaml": join(BROKER, WORK), "test-results.yaml": join(DEAD, PARKED, BINDING)},
        [],
    ),
    "app in one environment": (
        inside("infra/eu", BROKEN) | inside("infra/us", BROKEN) | kustomize("apps/audit/eu", BINDING),
        LOST,
    ),
    "overlay with its own broker": (
        kustomize("infra", BROKER, DEAD)
        | kustomize("apps/shop/prod", WORK, PARKED, BINDING)
        | kustomize("apps/shop/laptop", *MANIFESTS.values()),
        [],
    ),
    "namespaces with shared files": (
        {f"{name}/mq.yaml": move(join(BROKER, WORK), name) for name in ("dev", "prod")}
        | {"common/mq.yaml": join(DEAD, PARKED, BINDING)},
        [],
    ),
    "brokers of one name": (
        {"a/mq.yaml": move(join(BROKER, DEAD, PARKED, BINDING), "a"), "b/mq.yaml": move(BROKER, "b")}
        | {"app/mq.yaml": move(WORK, "a")},
        [],
    ),
    "one object per file": ({f"{name}-{end}.yaml": queue(name) for name in "ab" for end in ("dev", "prod")}, []),
    "bindings per environment": (
        {
            "all.json": VHOSTS | EXCHANGES | QUEUES,
            "bindings.dev.json": {
                "bindings": [BINDINGS["bindings"][0] | {"routing_key": key} for key in ("a", "b", "failed")]
            },
            "bindings.prod.json": {"bindings": [BINDINGS["bindings"][0] | {"routing_key": key} for key in "ab"]},
        },
        LOST,
    ),
    "chart of another app": (BROKEN | kustomize("mail", queue("mail"), **CHART), LOST),
    "transformer of another app": (BROKEN | kustomize("mail", queue("mail"), transformers=["a.yaml"]), LOST),
    "chart below the same root": (
        BROKEN | {"grafana/kustomization.yaml": CHART, "kustomization.yaml": {"resources": ["shop", "grafana"]}},
        LOST,
    ),
    "transformer of the route": (
        kustomize("shop", BROKER, WORK) | kustomize("infra", DEAD, PARKED, transformers=["a.yaml"]),
        ["advisory no-route:work"],
    ),
    "chart beside a refused queue": (
        kustomize("shop", queue("a", type="quorom"), **CHART),
        ["mistake invalid-argument:a"],
    ),
    "unlisted file": (
        kustomize("shop", PARKED) | {"shop/new.yaml": queue("new")},
        ["advisory unlisted-file:shop/new.yaml"],
    ),
    "unlisted file in a subfolder": (
        {"kustomization.yaml": {"resources": ["mq/a.yaml"]}, "mq/a.yaml": queue("a"), "mq/b.yaml": queue("b")},
        ["advisory unlisted-file:mq/b.yaml"],
    ),
    "kustomization of Flux": ({"kustomization.yaml": {"spec": {"path": "."}}, "a.yaml": queue("a")}, []),
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_layout_has_the_same_findings_as_a_folder_and_as_files(check, name: str) -> None:
    files, expected = LAYOUTS[name]
    for paths in (write_files(files), ["."]):
        result = check(None, *paths, "--accept=not-read")
        assert (result.findings, result.err) == (expected, "")


def test_conflict_between_teams_is_certain_in_named_files(check) -> None:
    other = {"team-b/a.yaml": queue("parked", type="stream"), "team-b/b.yaml": queue("b")}
    assert check(None, *write_files(inside("team-a", MANIFESTS) | other)).findings == ["mistake duplicate:parked"]
    assert check(None, ".").findings == ["advisory duplicate:parked"]


def test_single_queue_in_two_folders_is_a_conflict_only_in_named_files(check) -> None:
    names = write_files({"a/queue.yaml": queue("orders"), "b/queue.yaml": queue("orders", type="stream")})
    assert check(None, *names).findings == ["mistake duplicate:orders"]
    assert "2 separate environments, which include a/queue.yaml, b/queue.yaml" in check(None, ".").out


@pytest.mark.parametrize(
    "names",
    [
        ("orders.dev.yaml", "orders.prod.yaml"),
        ("staging-orders.yaml", "orders_PROD.yaml"),
        ("qa1.yaml", "production.yaml"),
        ("dev/orders.yaml", "prod/orders.yaml"),
    ],
    ids=" ".join,
)
@pytest.mark.parametrize(
    "second",
    [
        queue("orders", type="stream"),
        manifest("Queue", "orders", name="orders-live", durable=True),
        join(queue("orders", type="stream"), queue("audit")),
    ],
    ids=["other type", "other name in RabbitMQ", "second queue"],
)
def test_environments_may_share_a_single_object(check, names: tuple[str, str], second: str) -> None:
    for paths in (write_files(dict(zip(names, (queue("orders"), second), strict=True))), ["."]):
        result = check(None, *paths, "--strict")
        assert (result.code, result.findings) == (0, [])
        assert "2 separate environments" in result.out


@pytest.mark.parametrize(
    "names",
    [
        ("shop.yaml", "mail.yaml"),
        ("shop.yaml", "shop.prod.yaml"),
        ("shop.prod.yaml", "mail.prod.yaml"),
        ("shop.prod.yaml", "mail.production.yaml"),
        ("shop-dev.yaml", "mail-development.yaml"),
        ("stg-shop.yaml", "staging-mail.yaml"),
    ],
    ids=" ".join,
)
def test_single_object_in_one_environment_is_a_conflict(check, names: tuple[str, str]) -> None:
    write_files(dict(zip(names, (queue("orders"), queue("orders", type="stream")), strict=True)))
    assert check(None, ".").findings == ["mistake duplicate:orders"]


def test_many_services_are_checked_once_for_each_environment(check) -> None:
    write_files({f"app{n}/{name}/mq.yaml": queue(f"q{n}") for n in range(20) for name in ("prod-eu", "prod-us")})
    assert "40 queues, 0 bindings and 0 policies in 2 vhosts" in check(None, ".").out


def test_one_step_in_many_kustomizations_is_one_advisory(check) -> None:
    for name in "abc":
        write_files(kustomize(name, queue(name), **CHART))
    assert check(None, ".").findings == ["advisory not-read:a/kustomization.yaml"]
    assert check(None, ".", "--accept=not-read:a/*").findings == ["advisory not-read:b/kustomization.yaml"]


@pytest.mark.parametrize("other", ["[1]", '{"users": [{"email": "a"}]}', '{"queues": ["a"]}', "{// comment\n}"])
def test_json_of_another_program_may_share_a_folder(check, other: str) -> None:
    write_files({"init.d/mq.json": SOUND, "init.d/seed.json": other})
    assert check(None, "init.d/mq.json", "--strict").code == check(None, ".", "--strict").code == 0


@pytest.mark.parametrize(
    ("file", "volume", "series"),
    [
        ("compose.yaml", "./infra/mq/definitions.json:/definitions.json:ro", "3.13"),
        ("compose.yaml", "'${PWD}/infra/mq/:/etc/rabbitmq'", "3.13"),
        ("docker/compose.yaml", "{type: bind, source: ../infra/mq, target: /etc/rabbitmq}", "3.13"),
        ("compose.yaml", "./other/definitions.json:/definitions.json", "4.1"),
        ("compose.yaml", "./:/app", "4.1"),
    ],
    ids=range(5),
)
def test_series_comes_from_the_file_that_mounts_the_definitions(check, file: str, volume: str, series: str) -> None:
    compose = f"services:\n  mq:\n    image: rabbitmq:3.13\n    volumes:\n      - {volume}"
    write_files({file: compose, "infra/mq/definitions.json": SOUND | {"rabbit_version": "4.1.0"}})
    assert f"for RabbitMQ {series}." in check(None, ".").out


@pytest.mark.parametrize(
    ("file", "text", "is_reported"),
    [
        ("rabbitmq.conf", "load_definitions = /definitions.json", True),
        ("config.yaml", "data:\n  rabbitmq.conf: |\n    definitions.local.path = /definitions", True),
        ("rabbitmq.conf", "# load_definitions = /definitions.json", False),
        ("other/rabbitmq.conf", "load_definitions = /definitions.json", False),
    ],
    ids=range(4),
)
def test_definitions_that_load_at_boot_need_a_user(check, file: str, text: str, is_reported: bool) -> None:
    write_files({file: text, "definitions.json": SOUND})
    assert check(None, ".").findings == []
    write_files({"definitions.json": SOUND | {"users": []}})
    assert check(None, ".").findings == ["advisory missing-user:users"] * is_reported


@pytest.mark.parametrize(
    ("file", "text", "code"),
    [
        ("a.yaml", queue("${NAME}") + " type: quorum", 2),
        ("a.json", '{"vhosts": [{"name": "${NAME}"},]}', 2),
        ("a.json", '{"vhosts": [{"name": "{{ name }}"} {"name": "a"}]}', 2),
        ("a.yaml", "definitions.json: " + json.dumps('{"vhosts": [{"name": "${NAME}"},]}'), 2),
        ("a.yaml", queue("a") + "${MORE_FIELDS}\n", 0),
        ("a.json", '{"vhosts": [{"name": ${NAME}}]}', 0),
        ("a.json", '{"vhosts": [{"name": "a"}${MORE}]}', 0),
    ],
    ids=range(7),
)
def test_placeholder_excuses_only_the_syntax_error_that_it_causes(check, file: str, text: str, code: int) -> None:
    write_files({file: text, "other/definitions.json": SOUND})
    result = check(None, ".")
    assert (result.code, result.findings) == (code, [] if code else [f"advisory not-read:{file}"])


@pytest.mark.parametrize("namespace", ["__NAMESPACE__", "'@@namespace@@'", "'%namespace%'", "YOUR_NAMESPACE"])
def test_placeholder_for_a_namespace_is_no_mistake(check, namespace: str) -> None:
    assert check(move(PARKED, namespace)).code == 0
