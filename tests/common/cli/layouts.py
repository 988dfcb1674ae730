"""The layouts of repositories that `eco2 check` must understand."""

import json
from collections.abc import Sequence
from typing import NamedTuple

from tests.common.cli.samples import BINDINGS, EXCHANGES, MANIFESTS, QUEUES, SOUND, VHOSTS, inside, manifest


class Layout(NamedTuple):
    files: dict
    findings: Sequence[str] = ()
    """The file, the level and the ID of each finding except ``not-read``."""
    output: str = ""
    """A text that the output contains."""
    named: Sequence[str] = ()
    """The files that a user would name. The default is all of them."""
    named_findings: Sequence[str] = ()
    """The findings if the user names the files, where those differ."""


def join(*texts: str) -> str:
    return "---\n".join(texts)


def queue(name: str, **spec) -> str:
    return manifest("Queue", name, name=name, durable=True, **spec)


def policy(name: str) -> str:
    return manifest("Policy", name, name=name, pattern="^work$", definition={"max-length": 9, "overflow": "drop-head"})


def move(text: str, namespace: str) -> str:
    return text.replace("metadata:\n", f"metadata:\n  namespace: {namespace}\n")


def kustomize(folder: str, *texts: str, bases: Sequence[str] = (), **fields) -> dict:
    return inside(folder, {"mq.yaml": join(*texts), "kustomization.yaml": {"resources": [*bases, "mq.yaml"]} | fields})


def include(folder: str, *resources: str, **fields) -> dict:
    return {f"{folder}/kustomization.yaml": {"resources": resources} | fields}


def bind(*keys: str) -> dict:
    return {"bindings": [BINDINGS["bindings"][0] | {"routing_key": key} for key in keys]}


def deploy_apps(platforms: list[str], apps: list[str]) -> dict:
    """Only the overlays at the same index fit each other."""
    files = {}
    for number, (platform, app) in enumerate(zip(platforms, apps, strict=True)):
        exchange = f": exchange{number}"
        files |= kustomize(f"infra/{platform}", BROKER, DEAD.replace(": dead", exchange))
        files |= kustomize(f"apps/shop/{app}", join(WORK, PARKED, BINDING).replace(": dead", exchange))
    return files


def compose(services: str, series: str, file: str = "compose.yaml") -> Layout:
    files = {file: f"services:\n{services}", "infra/mq/definitions.json": SOUND | {"rabbit_version": "4.1.0"}}
    return Layout(files, output=f"for RabbitMQ {series}.")


def lost(file: str, level: str = "mistake") -> list[str]:
    return [f"{file} {level} no-route:work"]


def missing(file: str, level: str = "mistake", name: str = "dead") -> list[str]:
    return [f"{file} {level} missing-exchange:{name}"]


BROKER, DEAD, WORK, PARKED, BINDING = MANIFESTS.values()
TYPO = BINDING.replace("failed", "typo").replace("name: parked", "name: typo")
ROUTE = join(DEAD, PARKED, BINDING)
COMMON = {"common.yaml": join(BROKER, DEAD, WORK, PARKED)}
ORDERS, STREAM = queue("orders"), queue("orders", type="stream")
MISSPELT = queue("a", arguments={"x-dead-letter-exchange": "daed"})
BROKEN = kustomize("shop", BROKER, DEAD, WORK, PARKED)
BASE = kustomize("base", BROKER, DEAD, WORK, PARKED)
SUBFOLDERS = {f"{name[:-5]}/{name}": content for name, content in MANIFESTS.items()}
PARTS = {"1-vhosts.json": VHOSTS, "2-queues.json": QUEUES, "3-exchanges.json": EXCHANGES, "4-bindings.json": BINDINGS}
CHART = {"helmCharts": [{"name": "grafana"}]}
GAPS = {"chart": CHART, "remote resource": {"bases": ["https://git.invalid/mq"]}}
TWO = "2 separate environments"
OLD_BROKER = "  mq:\n    image: rabbitmq:3.13\n"
MIRRORING = {"vhost": "shop", "name": "ha", "pattern": ".", "priority": 0, "definition": {"ha-mode": "all"}}
PAIRS = [
    ("bindings-dev.yaml", "bindings-prod.yaml"),
    ("bindings.staging.yml", "bindings.qa.yaml"),
    ("test-bindings.yaml", "bindings_LOCAL.yaml"),
    ("bindingsDev.yaml", "bindingsProd.yaml"),
    ("qa1.yaml", "production.yaml"),
    ("pre-prod.yaml", "prod.yaml"),
    ("non-prod.yaml", "prod.yaml"),
    ("dev-portal.dev.yaml", "dev-portal.prod.yaml"),
    ("dev/a.yaml", "prod/b.yaml"),
    ("dev/a.yaml", "staging-eu-west-1/a.yaml"),
    ("pre_production/a.yaml", "production/a.yaml"),
    ("dev.yaml", "prod/a.yaml"),
    ("dev/dev/a.yaml", "dev/qa/a.yaml"),
    ("app1/dev/a.yaml", "app2/prod/a.yaml"),
]
"""The files of two environments, whatever they declare."""
LOOSE_PAIRS = [
    ("shop-dev.yaml", "mail-prod.yaml"),
    ("app1/test/a.yaml", "app2/staging/a.yaml"),
    ("app1/a-dev.yaml", "app2/a-prod.yaml"),
]
"""These are two environments only if they share an object."""
TEAMS = [
    ("mail.yaml", "shop.yaml"),
    ("shop.prod.yaml", "shop.yaml"),
    ("mail.prod.yaml", "shop.prod.yaml"),
    ("mail.production.yaml", "shop.prod.yaml"),
    ("mail-development.yaml", "shop-dev.yaml"),
    ("staging-mail.yaml", "stg-shop.yaml"),
    ("prod-1.yaml", "prod-2.yaml"),
]
"""The files of one environment."""
VERSIONS = {
    "of another type": STREAM,
    "with another name in RabbitMQ": manifest("Queue", "orders", name="orders-live", durable=True),
    "and a second one": join(STREAM, queue("audit")),
}

LAYOUTS = {
    # Names separate environments.
    **{f"{a} fills no gap of {b}": Layout(COMMON | {a: BINDING, b: TYPO}, lost("common.yaml"), TWO) for a, b in PAIRS},
    **{
        f"{a} and {b} share a queue {title}": Layout({a: ORDERS, b: version}, output=TWO)
        for a, b in PAIRS + LOOSE_PAIRS
        for title, version in VERSIONS.items()
    },
    "kustomization fills no gap of another": Layout(
        COMMON | kustomize("dev", BINDING) | kustomize("prod", TYPO), lost("common.yaml")
    ),
    "definitions fill no gap of others": Layout(
        {"all.json": VHOSTS | EXCHANGES | QUEUES, "bindings-dev.json": BINDINGS, "bindings-prod.json": bind("typo")},
        lost("all.json"),
    ),
    "definitions lend no exchange to others": Layout(
        {"all.json": VHOSTS, "dev.json": EXCHANGES, "prod.json": QUEUES},
        [*missing("prod.json"), "dev.json advisory no-route:dead"],
    ),
    "policy for each environment": Layout(
        MANIFESTS | {f"{name}/limits.yaml": policy(f"limits-{name}") for name in ("dev", "prod")}
    ),
    "file for each queue and environment": Layout(
        {f"{name}-{end}.yaml": queue(name) for name in "ab" for end in ("dev", "prod")}
    ),
    "apps with different objects in each environment": Layout(
        {"mq.yaml": BROKER, "a/dev.yaml": queue("a"), "a/production.yaml": WORK}
        | {"b/development/mq.yaml": queue("b"), "b/prod/mq.yaml": ROUTE},
        output=TWO,
    ),
    **{
        f"{only} belongs with {own}": Layout({"mq.yaml": BROKER, own: ROUTE, other: queue("a"), only: WORK}, output=TWO)
        for only, own, other in [
            ("queues-prod.yaml", "bindings-prod.yaml", "bindings-dev.yaml"),
            ("prod-queues.yaml", "bindings-prod.yaml", "bindings-dev.yaml"),
            ("dev-queues.yaml", "dev-bindings.yaml", "prod-bindings.yaml"),
            ("shop/queues-test.yaml", "infra/test/mq.yaml", "infra/prod/mq.yaml"),
        ]
    },
    "prod borrows from no other environment": Layout(
        COMMON | {"a/dev.yaml": BINDING, "a/qa.yaml": BINDING, "b/prod/mq.yaml": queue("b")}, lost("common.yaml")
    ),
    # Other words in names separate nothing.
    **{f"{a} and {b} conflict": Layout({a: ORDERS, b: STREAM}, [f"{b} mistake duplicate:orders"]) for a, b in TEAMS},
    **{
        f"{a} completes {b}": Layout({a: join(BROKER, WORK), b: ROUTE})
        for a, b in [
            *TEAMS,
            ("order-acceptance.yaml", "test-results.yaml"),
            ("dev-portal/mq.yaml", "production-orders/mq.yaml"),
            ("infra/prod/mq.yaml", "apps/demo/mq.yaml"),
            ("prod/mq.yaml", "prod/load-test.yaml"),
            ("prod/mq.yaml", "prod-eu/mq.yaml"),
        ]
    },
    **{
        f"{name} is in every environment": Layout(
            {"infra/dev.yaml": join(BROKER, DEAD, PARKED, BINDING), "infra/prod.yaml": join(BROKER, DEAD, PARKED, TYPO)}
            | {name: WORK},
            lost(name),
        )
        for name in ("apps/dev-portal/mq.yaml", "apps/demo/mq.yaml", "infra/order-acceptance.yaml")
    },
    "kustomization that lists two environments": Layout(
        inside("mq", COMMON | {"dev.yaml": BINDING, "prod.yaml": TYPO})
        | include("mq", "common.yaml", "dev.yaml", "prod.yaml")
    ),
    "load folder with two environments": Layout(
        inside("conf.d", {"all.json": VHOSTS | EXCHANGES | QUEUES, "dev.json": BINDINGS, "prod.json": bind("typo")})
    ),
    # Contents separate environments.
    **{
        f"manifests in {a} and {b}": Layout(
            inside(a, MANIFESTS) | inside(b, MANIFESTS, without="binding.yaml"), lost(f"{b}/work.yaml"), TWO
        )
        for a, b in [("dev", "prod"), ("eu", "us"), ("prod", "production")]
    },
    **{
        f"definitions in {a} and {b}": Layout(
            {"0.json": VHOSTS, a: EXCHANGES | QUEUES | BINDINGS, b: QUEUES}, missing(b)
        )
        for a, b in [("dev.json", "prod.json"), ("eu.json", "us.json"), ("1.json", "2.json")]
    },
    **{
        f"most bindings in {a} and {b}": Layout(
            {"all.json": VHOSTS | EXCHANGES | QUEUES, a: bind("a", "b", "failed"), b: bind("a", "b")}, lost("all.json")
        )
        for a, b in [("bindings.dev.json", "bindings.prod.json"), ("blue.json", "green.json")]
    },
    "environments with subfolders": Layout(
        inside("eu", SUBFOLDERS) | inside("us", SUBFOLDERS, without="binding/binding.yaml"), lost("us/work/work.yaml")
    ),
    "regions": Layout(deploy_apps(*[["prod-eu", "prod-us"]] * 2)),
    "nested regions": Layout(deploy_apps(*[["dev/eu", "dev/us", "prod/eu", "prod/us"]] * 2)),
    "uneven depth": Layout(deploy_apps(*[["staging", "prod/eu", "prod/us"]] * 2)),
    "abbreviations": Layout(deploy_apps(["development", "staging", "production"], ["dev", "stg", "prod"])),
    "dev on the broker of staging": Layout(deploy_apps(["staging", "prod"], ["dev", "prod"])),
    "dev on the broker of non-prod": Layout(deploy_apps(["non-prod", "prod"], ["dev", "prod"])),
    "many services": Layout(
        {f"app{n}/{name}/mq.yaml": queue(f"q{n}") for n in range(20) for name in ("prod-eu", "prod-us")},
        output="40 queues, 0 bindings and 0 policies in 2 vhosts",
    ),
    "app in one environment": Layout(
        inside("infra/eu", BROKEN) | inside("infra/us", BROKEN) | kustomize("apps/audit/eu", BINDING),
        lost("infra/us/shop/mq.yaml"),
    ),
    "overlay with its own broker": Layout(
        kustomize("infra", BROKER, DEAD)
        | kustomize("apps/shop/prod", WORK, PARKED, BINDING)
        | kustomize("apps/shop/laptop", *MANIFESTS.values())
    ),
    "namespaces with shared files": Layout(
        {f"{name}/mq.yaml": move(join(BROKER, WORK), name) for name in ("dev", "prod")} | {"common/mq.yaml": ROUTE}
    ),
    "brokers of one name": Layout(
        {"a/mq.yaml": move(join(BROKER, DEAD, PARKED, BINDING), "a"), "b/mq.yaml": move(BROKER, "b")}
        | {"app/mq.yaml": move(WORK, "a")}
    ),
    # Files complete each other, or conflict.
    "manifests in subfolders": Layout(SUBFOLDERS),
    "copied manifest": Layout(
        MANIFESTS | {"z.yaml": manifest("Queue", "parked", name="other", durable=True)},
        ["z.yaml mistake duplicate:parked"],
    ),
    "one queue of two teams": Layout(
        inside("team-a", MANIFESTS) | {"team-b/a.yaml": queue("parked", type="stream"), "team-b/b.yaml": queue("b")},
        ["team-b/a.yaml advisory duplicate:parked"],
        named_findings=["team-b/a.yaml mistake duplicate:parked"],
    ),
    "nothing but one queue in two folders": Layout(
        {"a/queue.yaml": ORDERS, "b/queue.yaml": STREAM},
        output=f"{TWO}, which include a/queue.yaml, b/queue.yaml",
        named_findings=["b/queue.yaml mistake duplicate:orders"],
    ),
    **{
        f"parts in {folder}": Layout(
            inside(folder, PARTS), output="1 exchange, 2 queues, 1 binding and 0 policies in 1"
        )
        for folder in ("conf.d", "definitions")
    },
    **{
        f"wrong binding among the parts in {folder}": Layout(
            inside(folder, PARTS | {"4-bindings.json": bind("typo")}), lost(f"{folder}/2-queues.json")
        )
        for folder in ("conf.d", "definitions")
    },
    "two complete files": Layout({"a.json": SOUND, "b.json": SOUND | bind("typo")}, lost("b.json")),
    "complete file that needs another": Layout(
        {"billing.json": VHOSTS | {"queues": [QUEUES["queues"][0] | {"name": "billing"}]}, "orders.json": SOUND},
        missing("billing.json", "advisory"),
    ),
    "ConfigMap with two parts": Layout(
        {"mq.yaml": {"kind": "ConfigMap", "data": {name: json.dumps(part) for name, part in PARTS.items()}}}
    ),
    **{
        f"definitions beside {other}": Layout(
            {"init.d/mq.json": SOUND, "init.d/seed.json": other}, named=["init.d/mq.json"]
        )
        for other in ("[1]", '{"users": [{"email": "a"}]}', '{"queues": ["a"]}', "{// comment\n}")
    },
    "one file of a load folder": Layout(inside("conf.d", PARTS), named=["conf.d/4-bindings.json"]),
    "values of one environment": Layout(
        {"values-prod.yaml": {"definitions": bind("typo")}},
        [*missing("values-prod.yaml", "advisory"), "values-prod.yaml advisory missing-queue:parked"],
    ),
    "values of an environment over those of the chart": Layout(
        {"values.yaml": {"definitions": SOUND}, "values-prod.yaml": {"definitions": bind("typo")}}, lost("values.yaml")
    ),
    # Kustomizations include each other.
    "overlay completes its base": Layout(BASE | kustomize("prod", BINDING, bases=["../base"])),
    "kustomizations for one broker": Layout(BASE | kustomize("app", BINDING)),
    "overlays of one base": Layout(
        BASE | kustomize("blue", BINDING, bases=["../base"]) | include("green", "../base"), lost("base/mq.yaml"), TWO
    ),
    "unlisted file": Layout(
        kustomize("shop", PARKED) | {"shop/new.yaml": queue("new")},
        ["shop/new.yaml advisory unlisted-file:shop/new.yaml"],
    ),
    "unlisted file in a subfolder": Layout(
        include(".", "mq/a.yaml") | {"mq/a.yaml": queue("a"), "mq/b.yaml": queue("b")},
        ["mq/b.yaml advisory unlisted-file:mq/b.yaml"],
    ),
    "kustomization of Flux": Layout({"kustomization.yaml": {"spec": {"path": "."}}, "a.yaml": queue("a")}),
    # A step that was not read casts doubt only on what it may solve.
    **{
        f"{title} with a {gap}": Layout(files, missing("app/mq.yaml", "advisory"))
        for gap, step in GAPS.items()
        for title, files in {
            "base": kustomize("base", BROKER, **step) | kustomize("app", WORK, bases=["../base"]),
            "empty base": include("base", **step) | kustomize("app", BROKER, WORK, bases=["../base"]),
            "base in a subfolder": include("app/base", **step) | kustomize("app", BROKER, WORK, bases=["base"]),
            "base of a base": include("a", **step)
            | include("b", "../a")
            | kustomize("app", BROKER, WORK, bases=["../b"]),
            "broker of another kustomization": kustomize("infra", BROKER, **step) | kustomize("app", WORK),
        }.items()
    },
    "base with a chart that may bind": Layout(
        kustomize("base", BROKER, DEAD, **CHART) | kustomize("app", WORK, bases=["../base"]),
        lost("app/mq.yaml", "advisory"),
    ),
    "typo beside a broker with a chart": Layout(
        kustomize("infra", BROKER, ROUTE, WORK, **CHART) | kustomize("app", MISSPELT),
        missing("app/mq.yaml", name="daed"),
    ),
    **{
        f"typo in {title} with a {gap}": Layout(files, missing("app/mq.yaml", name="daed"))
        for gap, step in GAPS.items()
        for title, files in {
            "the overlay of a base": kustomize("base", BROKER, ROUTE, WORK, **step)
            | kustomize("app", MISSPELT, bases=["../base"]),
            "a kustomization": kustomize("app", BROKER, ROUTE, WORK, MISSPELT, **step),
        }.items()
    },
    "lost message beside a broker with a chart": Layout(
        kustomize("infra", BROKER, **CHART) | kustomize("app", DEAD, WORK, PARKED), lost("app/mq.yaml")
    ),
    "transformer of a base": Layout(
        kustomize("base", BROKER, transformers=["a.yaml"]) | kustomize("app", DEAD, WORK, PARKED, bases=["../base"]),
        lost("app/mq.yaml"),
    ),
    "chart of another app": Layout(BROKEN | kustomize("mail", queue("mail"), **CHART), lost("shop/mq.yaml")),
    "transformer of another app": Layout(
        BROKEN | kustomize("mail", queue("mail"), transformers=["a.yaml"]), lost("shop/mq.yaml")
    ),
    "chart below the same root": Layout(
        BROKEN | include("grafana", **CHART) | include(".", "shop", "grafana"), lost("shop/mq.yaml")
    ),
    "chart below the same root as a missing exchange": Layout(
        kustomize("shop", BROKER, WORK) | include("grafana", **CHART) | include(".", "shop", "grafana"),
        missing("shop/mq.yaml"),
    ),
    "chart in the same overlay": Layout(
        BROKEN | include("grafana", **CHART) | include("prod", "../shop", "../grafana"), lost("shop/mq.yaml")
    ),
    "chart in a subfolder": Layout(
        kustomize("shop", BROKER, DEAD, WORK, PARKED, bases=["grafana"]) | include("shop/grafana", **CHART),
        lost("shop/mq.yaml"),
    ),
    "transformer of the route": Layout(
        kustomize("shop", BROKER, WORK) | kustomize("infra", DEAD, PARKED, transformers=["a.yaml"]),
        lost("shop/mq.yaml", "advisory"),
    ),
    "chart beside a refused queue": Layout(
        kustomize("shop", queue("a", type="quorom"), **CHART), ["shop/mq.yaml mistake invalid-argument:a"]
    ),
    # The series comes from the Compose service that mounts the definitions.
    "mounted file": compose(OLD_BROKER + "    volumes: ['./infra/mq/definitions.json:/definitions.json:ro']", "3.13"),
    "mounted folder": compose(OLD_BROKER + "    volumes: ['${PWD}/infra/mq/:/etc/rabbitmq']", "3.13"),
    "mount in the long syntax": compose(
        OLD_BROKER + "    volumes: [{type: bind, source: ../infra/mq, target: /mq}]", "3.13", "docker/compose.yaml"
    ),
    "mounted config": compose(
        OLD_BROKER + "    configs: [mq]\nconfigs:\n  mq: {file: ./infra/mq/definitions.json}", "3.13"
    ),
    "mount of a service that inherits its image": compose(
        "  a: &mq\n    image: rabbitmq:3.13\n  b:\n    <<: *mq\n    volumes: [./infra/mq:/mq]", "3.13"
    ),
    "mounts of two brokers": compose(
        OLD_BROKER + "    volumes: [./old:/mq]\n  new:\n    image: rabbitmq:4.2\n    volumes: [./infra/mq:/mq]", "4.2"
    ),
    "mount of other definitions": compose(OLD_BROKER + "    volumes: [./other/definitions.json:/mq.json]", "4.1"),
    "mount of the whole repository": compose(OLD_BROKER + "    volumes: [./:/app]", "4.1"),
    "mount of another service": compose(OLD_BROKER + "  app:\n    image: shop\n    volumes: [./infra:/infra]", "4.1"),
    "mirroring in the mount of another service": Layout(
        {
            "compose.yaml": f"services:\n{OLD_BROKER}  app:\n    image: shop\n    volumes:\n      - ./config:/config",
            "config/definitions.json": SOUND | {"rabbit_version": "4.2.5", "policies": [MIRRORING]},
        },
        ["config/definitions.json mistake queue-mirroring:ha"],
    ),
    "config of another service": compose(
        OLD_BROKER + "  app: {configs: [mq]}\nconfigs:\n  mq: {file: ./infra/mq/definitions.json}", "4.1"
    ),
    "malformed mounts": compose(
        OLD_BROKER + "    volumes: [1, null, [a], {source: {}}]\n    configs: a\n  b: 1", "4.1"
    ),
}
