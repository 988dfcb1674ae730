"""Tests on generated repositories that `eco2 check` finds the environments."""

import json
from collections.abc import Callable, Sequence
from contextlib import chdir
from pathlib import Path
from random import Random

import pytest

from eco2._cli.check.inputs import check_inputs
from eco2._routing.acceptance import identify
from tests.common.cli.check import write_files
from tests.common.cli.samples import MANIFESTS, SOUND, UNRELATED, VHOSTS, inside, manifest

SEEDS = range(27)
SERVICES = ("orders", "order-acceptance", "test-results", "dev-portal", "eu-tax", "billing")
ENVIRONMENTS = (
    *("dev", "prod", "production", "test", "acceptance", "blue", "1", "10"),
    *("prod-eu", "prod-us", "dev-eu", "pre-prod", "eu-west-1"),
)
LAYOUTS = (
    "{environment}/{service}/{kind}.yaml",
    "apps/{service}/{environment}/{kind}.yaml",
    "clusters/{environment}/{service}.yaml",
    "apps/{service}/{environment}.yaml",
    "deploy/{service}.{environment}.yaml",
    "apps/{service}/overlays/{environment}/kustomization.yaml",
    "apps/{environment}/{service}/kustomization.yaml",
    "rabbitmq/{environment}/{service}.json",
    "rabbitmq/{service}.{environment}.json",
)
NOISE = (
    UNRELATED,
    {"kustomization.yaml": {"helmCharts": [{"name": "grafana"}]}},
    {"kustomization.yaml": {"resources": ["https://git.invalid/ingress"], "transformers": ["labels.yaml"]}},
    {"compose.yaml": "services:\n  mq:\n    image: rabbitmq:3.13\n    volumes: [./data:/data]"},
    {"definitions.json": SOUND},
    {name: text.replace("name: mq", "name: other") for name, text in MANIFESTS.items()},
)
Findings = set[tuple[str, ...]]


class Tree:
    """Each service needs the platform's exchange, which has another name in each environment. Some lose messages."""

    def __init__(self, seed: int, environments: Sequence[str]) -> None:
        random = Random(seed)
        self.files: dict[str, str | dict] = {}
        self.mistakes: set[str] = set()
        self._layout = LAYOUTS[seed % len(LAYOUTS)]
        services = random.sample(SERVICES, 3)
        for number, environment in enumerate(environments):
            exchange = "dead." + str(number) * 4
            shared = {
                "Exchange": {"name": exchange, "type": "direct", "durable": True},
                "Queue": {"name": "parked", "durable": True},
            }
            self._add("platform", environment, shared)
            for service in services[: random.randint(1, 3)] if number == 2 else services:
                key = random.choice([service, service, "lost"])
                route = {"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key}
                queue = {"name": service, "durable": True, "arguments": route}
                ends = {"source": exchange, "destination": "parked", "destinationType": "queue"}
                self._add(service, environment, {"Queue": queue, "Binding": ends | {"routingKey": service}})
                if key == "lost":
                    self.mistakes.add(f"no-route:{service}")

    def _add(self, service: str, environment: str, specs: dict[str, dict]) -> None:
        path = self._layout.format(service=service, environment=environment, kind="KIND")
        if path.endswith(".json"):
            sections = {f"{kind.lower()}s": [spec | {"vhost": "shop"}] for kind, spec in specs.items()}
            text = json.dumps(sections | (VHOSTS if service == "platform" else {}))
            path = path.replace("platform", "Platform")  # It must be loaded first.
            self.files[path] = text.replace("Type", "_type").replace("Key", "_key")
            return
        texts = {kind: manifest(kind, service, **spec) for kind, spec in specs.items()}
        if service == "platform":
            texts["RabbitmqCluster"] = MANIFESTS["broker.yaml"]
        if "KIND" in path:
            self.files |= {path.replace("KIND", kind): text for kind, text in texts.items()}
        elif "kustomization" in path:
            self.files.setdefault(f"base/{service}/objects.yaml", "---\n".join(texts.values()))
            self.files[f"base/{service}/kustomization.yaml"] = {"resources": ["objects.yaml"]}
            base = "../" * path.count("/") + f"base/{service}"
            self.files[path] = {"resources": [base], "patches": [{"patch": text} for text in texts.values()]}
        else:
            self.files[path] = "---\n".join(texts.values())


@pytest.fixture
def find(tmp_path_factory: pytest.TempPathFactory) -> Callable[[dict], Findings]:
    def run(files: dict) -> Findings:
        with chdir(tmp_path_factory.mktemp("tree")):
            write_files(files)
            results = check_inputs(["."], [], None)
        assert not results.errors
        return {(identify(problem), problem.doubt, problem.text) for problem in results.problems}

    return run


@pytest.mark.parametrize("seed", SEEDS)
def test_each_environment_has_only_its_own_mistakes(find, seed: int) -> None:
    for names in (["dev", "staging", "prod"], Random(f"names {seed}").sample(ENVIRONMENTS, 3)):
        tree = Tree(seed, names)
        assert {name for name, doubt, _ in find(tree.files) if not doubt} == tree.mistakes, names


@pytest.mark.parametrize("seed", SEEDS)
def test_unrelated_files_change_no_finding(find, seed: int) -> None:
    random = Random(f"noise {seed}")
    files = Tree(seed, random.sample(ENVIRONMENTS, 3)).files
    folders = sorted({folder for name in files for folder in Path(name).parents})
    noise = inside(str(random.choice(folders)), UNRELATED)
    for number, added in enumerate(NOISE):
        noise |= inside(f"{random.choice(folders)}/tool{number}/{random.choice(ENVIRONMENTS)}", added)
    assert find(files | noise) == find(files)
