"""Tests with generated input how `eco2 check` reads YAML strings, kustomizations and the parts of a topology."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._cli.check.contents import read_contents
from eco2._cli.check.kustomize import Build, Loader
from eco2._cli.check.placeholders import quote_placeholders
from eco2._cli.check.reader import Reader
from eco2._cli.check.results import Results
from tests.common.cli.check import check as check
from tests.common.cli.check import write_files
from tests.common.cli.samples import MANIFESTS, NO_ROUTE, TEXTS, inside, seeded
from tests.common.documents import replace_one_value

quick = settings(seeded, max_examples=30)
HEAD = {"apiVersion": "rabbitmq.com/v1beta1", "kind": "Queue", "metadata": {"name": "work"}}
BODIES = [
    HEAD | {"spec": {"arguments": {"x-dead-letter-routing-key": None, "x-message-ttl": 5}}},
    HEAD | {"spec": {"arguments": {"$patch": "replace", "x-max-length": 1}}},
    HEAD | {"$patch": "delete"},
    [{"op": "add", "path": "/spec/vhost", "value": "shop"}],
    [{"op": "replace", "path": "/spec/vhost", "value": "a/b"}, {"op": "copy", "from": "/kind", "path": "/spec/a~1b"}],
    [{"op": "add", "path": "/spec/list", "value": [1]}, {"op": "add", "path": "/spec/list/-", "value": 2}],
    [{"op": "move", "from": "/spec/durable", "path": "/spec/autoDelete"}],
    [{"op": "remove", "path": "/spec/name"}],
]
TARGETS = [
    {"kind": "Queue"},
    {"name": "wor"},
    {"name": "work", "group": "rabbitmq.com", "version": "v1beta1"},
    {"name": "a-.*"},
    {"kind": "(Queue|Exchange)", "namespace": "one"},
    {"kind": "Queue", "labelSelector": "team=shop"},
]
PATCHES = st.one_of(
    st.builds(dict, patch=st.sampled_from(BODIES[:2]).map(yaml.safe_dump)),
    st.builds(dict, patch=st.sampled_from(BODIES).map(yaml.safe_dump), target=st.sampled_from(TARGETS)),
)
LAYERS = st.fixed_dictionaries(
    {"patches": st.lists(PATCHES, min_size=1, max_size=2)},
    optional={
        "namespace": st.sampled_from(["one", "two"]),
        "namePrefix": st.just("a-"),
        "nameSuffix": st.just("-z"),
        "labels": st.just([{"pairs": {"team": "shop"}}]),
        "commonAnnotations": st.just({"owner": "shop"}),
    },
)


def write_layers(base: dict, component: dict, overlay: dict) -> None:
    header = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component"}
    write_files(
        inside("base", MANIFESTS | {"kustomization.yaml": {"resources": list(MANIFESTS)} | base})
        | {"component/kustomization.yaml": header | component}
        | {"prod/kustomization.yaml": {"resources": ["../base"], "components": ["../component"]} | overlay}
    )


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl, which includes kustomize, is not installed")
@settings(seeded, max_examples=10)
@given(LAYERS, LAYERS, LAYERS)
def test_build_agrees_with_kustomize(check, base: dict, component: dict, overlay: dict) -> None:
    write_layers(base, component, overlay)
    real = subprocess.run(["kubectl", "kustomize", "prod"], capture_output=True, text=True)
    loader = Loader(Reader(Results()))
    build = Build(loader, loader.load("prod/kustomization.yaml"))
    assert bool(build.gaps) == bool(real.returncode), real.stderr
    if not build.gaps:
        found, expected = [item.fields for item in build.items], list(yaml.safe_load_all(real.stdout))
        assert sorted(map(yaml.safe_dump, found)) == sorted(map(yaml.safe_dump, expected))


@quick
@given(st.data())
def test_any_changed_kustomization_is_checked_or_refused(check, data) -> None:
    patches = [
        {"patch": json.dumps(data.draw(replace_one_value({"a": body}))["a"]), "target": TARGETS[5]}
        for body in BODIES[1:5:3]
    ]
    overlay = {"resources": ["../base"], "patches": patches, "namespace": "one", "secretGenerator": [{"files": ["a"]}]}
    write_layers({"labels": [{"pairs": {"team": "shop"}}]}, {}, data.draw(replace_one_value(overlay)))
    report = json.loads(check(None, ".", "--format=json").out)
    assert report["errors"] or report["checked"]["vhosts"]


@quick
@given(st.lists(TEXTS, min_size=1, max_size=4), st.sampled_from(["|", ">", "'", '"']), st.integers(20, 200))
def test_object_in_a_yaml_string_knows_its_line(notes: list[str], style: str, width: int) -> None:
    queues = [{"name": f"queue{index}", "vhost": "/", "note": note} for index, note in enumerate(notes)]
    content = '{"queues": [\n' + ",\n".join(json.dumps(queue, separators=",:") for queue in queues) + "]}"
    text = yaml.safe_dump({"data": {"a": content}}, default_style=style, width=width)
    [part] = read_contents("file.yaml", text, "utf-8", is_named=True).parts
    assert part.root.fields == {"queues": queues}
    for entry in part.root.list_entries("queues"):
        start = text.rindex("{", 0, text.index(entry.fields["name"]))
        assert entry.position.line == text.count("\n", 0, start) + 1


@quick
@given(st.lists(st.tuples(TEXTS, st.sampled_from(['{{ include "a" . }}', "${A}", "$NAME"])), max_size=3))
def test_template_with_placeholders_for_values_becomes_json(pairs: list[tuple[str, str]]) -> None:
    rows = (f'[{json.dumps(text.replace("{", ""))}, {value}, "a {value}"]' for text, value in pairs)
    expected = [
        [text.replace("{", ""), value, f"a {value}"] for text, raw in pairs for value in [raw.replace('"', "'")]
    ]
    assert json.loads(quote_placeholders(f"[{','.join(rows)}]")) == expected


@quick
@given(st.lists(st.integers(0, 3), min_size=6, max_size=6))
def test_splitting_definitions_changes_nothing_but_the_order(check, numbers: list[int]) -> None:
    entries = [(section, entry) for section, items in NO_ROUTE.items() for entry in items]
    parts: dict[str, dict] = {}
    for number, (section, entry) in zip(numbers, entries, strict=True):
        parts.setdefault(f"conf.d/{number}.json", {}).setdefault(section, []).append(entry)
    shutil.rmtree(Path("conf.d"), ignore_errors=True)
    write_files(parts)
    vhost, _, exchange, work, parked, binding = numbers
    is_ordered = vhost <= min(exchange, work, parked, binding) and max(exchange, parked) <= binding
    findings = check(None, "conf.d").findings
    assert [finding for finding in findings if "load-order" not in finding] == check(NO_ROUTE).findings
    assert any("mistake load-order" in finding for finding in findings) != is_ordered
