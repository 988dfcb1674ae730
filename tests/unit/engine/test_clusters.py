"""Tests which cluster a stack connects to. The fake kubectl knows the contexts "own" and "twin"."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from eco2._base.subprocesses import ProgramError
from eco2._cli import commands
from eco2._cli.setup.context import plan_context
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine import kubectl
from eco2._engine.clusters import WrongCluster
from eco2._engine.kubectl import MissingContext
from eco2._engine.pulumi import Pulumi
from tests.common.stack_commands import ON_CLUSTER, WITHOUT_USERS_CLUSTER

SECRET = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270"}


@pytest.fixture(autouse=True)
def machine(monkeypatch):
    machine = SimpleNamespace(context="twin", forbidden=())

    def call(_, *words, **options):
        chosen = next(
            (word.partition("=")[2] for word in words if word.startswith(("--context", "--cluster"))), machine.context
        )
        if "config" in words:
            return chosen
        if chosen not in ("own", "twin") or set(words) & set(machine.forbidden):
            raise ProgramError(
                "failed", "(Forbidden)" if machine.forbidden else f'error: context "{chosen}" does not exist'
            )
        return json.dumps({"items": [{"metadata": {"name": "shop", "uid": chosen}}]})

    monkeypatch.setattr(kubectl, "call_program", call)
    return machine


def deployed(provider="default_4_34_2", uid="own", **inputs):
    urn = f"urn:pulumi:dev::shop::pulumi:providers:kubernetes::{provider}"
    common = {"urn": "", "provider": f"{urn}::1", "outputs": {"metadata": {"name": "shop", "uid": uid}}}
    objects = (common | {"type": f"kubernetes:{kind}"} for kind in ("core/v1:Namespace", "apps/v1:Deployment"))
    return {"urn": urn, "id": "1", "type": "pulumi:providers:kubernetes", "inputs": inputs}, *objects


def stack(resources, **settings):
    config = {f"kubernetes:{key}": value for key, value in settings.items()}
    return Stack(name="dev", folder=Path(), file=Path(), resources=resources, config=config)


def reached(stack):
    return stack.cluster().items("deployments")[0]["metadata"]["uid"]


@pytest.mark.parametrize("setting", ["context", "cluster"])
def test_providers_settings_choose_the_cluster(setting):
    assert reached(stack(deployed(), **{setting: "own"})) == "own"
    assert reached(stack(deployed("mine", **{setting: "own"}), context="twin")) == "own"


@pytest.mark.parametrize("forbidden", [(), ("namespace",)])
@pytest.mark.parametrize("provider", ["default", "mine"])
def test_cluster_with_the_same_names_is_refused(machine, provider, forbidden):
    machine.forbidden = forbidden
    with pytest.raises(WrongCluster, match="the current context has none of its objects"):
        stack(deployed(provider)).cluster()


def test_update_is_refused_if_its_refresh_would_reach_another_cluster():
    with pytest.raises(WrongCluster):
        stack(deployed(), context="own").clusters.verify_all()


def test_missing_context_error_says_how_to_rename_one():
    with pytest.raises(MissingContext, match="kubectl config rename-context YOUR_CONTEXT theirs"):
        stack(deployed(context="theirs"), context="theirs").cluster()


def test_setup_ties_a_deployed_stack_only_to_a_verified_context(machine):
    def plan_for(resources):
        plan = SetupPlan(stack(resources))
        warnings = plan_context(plan, plan.stack.cluster())
        return plan.values, len(warnings)

    assert plan_for(deployed("mine", context="own")) == ({}, 0)
    machine.context = "own"
    assert plan_for(deployed()) == ({"kubernetes:context": "own"}, 0)
    machine.forbidden = ("namespace", "deployment.apps")
    assert plan_for(deployed()) == ({}, 1)


@pytest.mark.parametrize("context", [SECRET, "of-a-colleague"])
def test_current_context_replaces_unusable_settings_if_it_has_the_objects(machine, context):
    machine.context = "own"
    assert reached(stack(deployed("mine", context=context))) == "own"


def test_secret_settings_are_decrypted(monkeypatch):
    shown = {"deployment": {"resources": deployed("mine", context=SECRET | {"plaintext": '"own"'})}}
    monkeypatch.setattr(Pulumi, "run", lambda *_: json.dumps(shown))
    assert reached(stack(deployed("mine", context=SECRET))) == "own"


def test_current_context_chooses_among_the_stacks_clusters():
    assert reached(stack(deployed("a", context="own") + deployed("b", "twin", context="twin"))) == "twin"


def test_missing_permissions_are_reported(machine, capsys):
    machine.forbidden = ("namespace", "deployment.apps")
    stack(deployed()).cluster()
    assert "not verified" in capsys.readouterr().err


def test_every_command_with_a_stack_is_tried_on_the_wrong_cluster():
    signs = ('"--stack"', "add_stack_", "add_release_options")
    files = (file for file in Path(commands.__file__).parent.rglob("*.py") if any(map(file.read_text().count, signs)))
    listed = {command.removeprefix("lab ").split()[0] for command in (*ON_CLUSTER, *WITHOUT_USERS_CLUSTER)}
    assert {file.stem.replace("_", "-") for file in files} == listed
