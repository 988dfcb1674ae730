"""Tests which stack a command uses. tests/cluster/test_selected_stack.py uses the real Pulumi."""

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli import selection
from eco2._cli.findings import failed_finding
from eco2._cli.main import parser
from eco2._engine.kubectl import ClusterClient
from infra.library.kubernetes.kubeconfig import format_kubectl

CHANGING = (
    "setup --yes",
    "deploy",
    "deploy --keep-image --yes",
    "rollback",
    "exec -- true",
    "dead-letters discard --all --yes",
    "dead-letters archive --all --yes",
    "render --out objects",
    "lab up",
)


@pytest.fixture
def select(tmp_path, monkeypatch):
    """Returns a function that sets Pulumi's answer."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("PULUMI_STACK", raising=False)
    monkeypatch.setattr(selection, "has_terminal", lambda: False)
    (tmp_path / "Pulumi.yaml").write_text("name: shop")

    def write(answer):
        script = f"echo '{answer}' >&2; exit 255" if answer.startswith("error") else f"echo {answer}"
        (tmp_path / "pulumi").write_text(f'#!/bin/sh\n[ "$2" = --show-name ] || exit 9\n{script}')
        (tmp_path / "pulumi").chmod(0o755)

    return write


@pytest.mark.parametrize(
    ("answer", "stack"),
    [
        ("organization/shop/prod", "prod"),
        ("acme/shop/prod", "acme/shop/prod"),
        ("error: no stack selected; please use `pulumi stack select`", "dev"),
        ("error: PULUMI_ACCESS_TOKEN must be set for login during non-interactive CLI sessions", "dev"),
    ],
)
def test_default_is_the_selected_stack_or_dev(select, tmp_path, monkeypatch, answer, stack):
    select(answer)
    monkeypatch.setattr(selection, "has_terminal", lambda: True)
    assert selection.choose_stack(tmp_path, None) == selection.choose_stack_to_change(tmp_path, None) == stack


@pytest.mark.usefixtures("select")
def test_default_is_dev_without_pulumi(tmp_path):
    assert selection.choose_stack_to_change(tmp_path, None) == "dev"


def test_option_overrides_the_variable_which_overrides_the_selection(select, tmp_path, monkeypatch):
    select("organization/shop/dev")
    monkeypatch.setenv("PULUMI_STACK", "staging")
    assert selection.choose_stack(tmp_path, None) == "staging"
    assert selection.choose_stack_to_change(tmp_path, "prod", yes=True) == "prod"


@pytest.mark.parametrize("command", CHANGING)
def test_script_cannot_change_a_selected_stack_other_than_dev(select, tmp_path, command):
    select("organization/shop/prod")
    arguments = parser().parse_args(command.split())
    with pytest.raises(CliError, match="Add --stack prod, or --stack dev"):
        arguments.run(Checkout(tmp_path), arguments)


def test_yes_counts_as_a_script_on_a_terminal(select, tmp_path, monkeypatch):
    monkeypatch.setattr(selection, "has_terminal", lambda: True)
    select("acme/shop/dev")
    assert selection.choose_stack_to_change(tmp_path, None, yes=True) == "acme/shop/dev"
    select("acme/shop/prod")
    with pytest.raises(CliError, match="nothing was changed"):
        selection.choose_stack_to_change(tmp_path, None, yes=True)


def test_unknown_selection_stops_a_change_but_not_a_preview(select, tmp_path, capsys):
    select("error: the bucket is unavailable")
    with pytest.raises(CliError, match=r"Cannot tell .* the bucket is unavailable"):
        selection.choose_stack_to_change(tmp_path, None)
    assert selection.choose_stack(tmp_path, None) == "dev"
    assert "cannot tell" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("kubeconfig", "context", "command"),
    [
        ("", "", "kubectl"),
        ("", "my prod", "kubectl --context 'my prod'"),
        ("/etc/prod.yaml", "prod", "kubectl --context prod --kubeconfig /etc/prod.yaml"),
        ("current-context: own\nusers: [{token: secret}]", "", "kubectl --context own"),
    ],
)
def test_printed_kubectl_selects_the_cluster_and_shows_no_login(kubeconfig, context, command):
    assert format_kubectl(kubeconfig, context, None, "") == command


def test_finding_has_the_context_in_its_text_and_its_command():
    finding = failed_finding("pods", "See `kubectl get pods`.", command="kubectl -n a logs b && kubectl config view")
    assert finding.format_line("prod", ClusterClient("eks").kubectl) == (
        "failed  pods: See `kubectl --context eks get pods`. "
        "Run: kubectl --context eks -n a logs b && kubectl config view"
    )
