"""Tests `eco2 check` on kustomizations. tests/slow/cli/check compares the builds with those of kustomize."""

import pytest

from tests.common.cli.check import SECRET, write_files
from tests.common.cli.samples import MANIFESTS, inside

BASE = inside("base", MANIFESTS | {"kustomization.yaml": {"resources": list(MANIFESTS)}})
HEAD = "apiVersion: rabbitmq.com/v1beta1\nkind: Binding\nmetadata: {name: parked}\n"
WRONG_KEY = HEAD + "spec: {routingKey: other}\n"
OPERATIONS = "- {op: replace, path: /spec/routingKey, value: other}\n"


def overlay(name: str, **fields) -> dict:
    return {f"{name}/kustomization.yaml": {"resources": ["../base"], "namespace": name} | fields}


@pytest.mark.parametrize(
    ("fields", "patch"),
    [
        ({"patches": [{"path": "patch.yaml"}]}, WRONG_KEY),
        ({"patches": [{"path": "patch.yaml"}]}, HEAD + "$patch: delete"),
        ({"patchesStrategicMerge": ["patch.yaml"]}, WRONG_KEY),
        ({"patches": [{"path": "patch.yaml", "target": {"kind": "Binding", "name": "par.*"}}]}, OPERATIONS),
    ],
    ids=range(4),
)
def test_patch_changes_only_its_overlay(check, fields: dict, patch: str) -> None:
    names = write_files(BASE | overlay("dev") | overlay("prod", **fields) | {"prod/patch.yaml": patch})
    assert check(None, "dev", "--strict").code == 0
    for paths in (["."], ["prod"], ["prod/patch.yaml"], names):
        result = check(None, *paths)
        assert result.located == ["base/work.yaml:1 mistake no-route:work"]
        assert "From: prod/kustomization.yaml" in result.out
        assert "From: dev" not in result.out


def test_named_json_patch_stands_for_its_overlay(check) -> None:
    patches = [{"path": "patches/key.json", "target": {"kind": "Binding"}}]
    operations = '[{"op": "remove", "path": "/spec/routingKey"}]'
    write_files(BASE | overlay("prod", patchesJson6902=patches) | {"prod/patches/key.json": operations})
    result = check(None, "prod/patches/key.json")
    assert (result.code, result.findings) == (1, ["mistake no-route:work"])


def test_finding_names_the_patch_of_its_own_copy(check) -> None:
    patch = {"prod/patch.yaml": WRONG_KEY.replace("Binding", "Queue").replace("routingKey: other", "type: quorom")}
    both = {"kustomization.yaml": {"resources": ["prod", "dev"]}}
    write_files(BASE | overlay("dev") | overlay("prod", patches=[{"path": "patch.yaml"}]) | patch | both)
    assert "From: kustomization.yaml, patched by prod/patch.yaml:1." in check(None, ".").out


def test_unreadable_overlay_is_not_clean(check) -> None:
    write_files(BASE | {"prod/kustomization.yaml": "resources: [../base"})
    assert check(None, ".").findings == ["advisory not-read:prod/kustomization.yaml"]


def test_finding_in_a_base_is_printed_once(check) -> None:
    write_files(BASE | {"base/binding.yaml": ""} | overlay("dev") | overlay("prod"))
    result = check(None, ".")
    assert result.findings == ["mistake no-route:work"]
    assert result.out.count("From: ") == 2


@pytest.mark.parametrize(
    "fields",
    [
        {"resources": ["../base", f"https://{SECRET}@git.invalid/mq"]},
        {"resources": ["../base", "absent.yaml"]},
        {"resources": ["../base", "."]},
        {"helmCharts": [{"name": "shop"}]},
        {"transformers": ["names.yaml"]},
        {"replacements": [{"targets": [{"select": {"kind": "Queue"}}]}]},
        {"patches": [{"path": "absent.yaml"}]},
        {"patches": [{"patch": WRONG_KEY}]},
        {"patches": [{"patch": OPERATIONS, "target": {"name": "(a+)+b"}}]},
        {"patches": [{"patch": "- {op: remove, path: /a/b}", "target": {"kind": "Queue"}}]},
    ],
    ids=range(10),
)
def test_step_that_is_left_out_is_reported_and_proves_no_mistake(check, fields: dict) -> None:
    write_files(BASE | {"base/binding.yaml": ""} | overlay("prod", **fields))
    result = check(None, ".")
    assert result.code == 0
    assert result.findings == ["advisory no-route:work", "advisory not-read:prod/kustomization.yaml"]


def test_unlisted_patch_is_no_mistake(check) -> None:
    write_files(BASE | overlay("prod") | {"prod/old.yaml": WRONG_KEY})
    result = check(None, ".")
    assert result.code == 0
    assert "does not list it" in result.out


def test_patch_without_a_kustomization_is_no_mistake(check) -> None:
    result = check(None, *write_files(MANIFESTS | {"prod/binding-patch.yaml": WRONG_KEY}))
    assert result.findings == ["advisory not-read:prod/binding-patch.yaml"]


def test_patch_without_its_base_is_not_clean(check) -> None:
    write_files(overlay("prod", patches=[{"path": "patch.yaml"}]) | {"prod/patch.yaml": WRONG_KEY})
    result = check(None, "prod")
    assert (result.code, result.findings) == (2, ["advisory not-read:prod/kustomization.yaml"])
