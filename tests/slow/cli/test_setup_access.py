"""Tests that setup keeps a new prod private, and that its steps to open the API work."""

import json
import re
from dataclasses import replace
from typing import Any

import pytest

from eco2._base.errors import CliError
from eco2._cli.preflight.access import check_access
from eco2._cli.preflight.eks import check_eks
from eco2._cli.setup.command import _connect_to_cluster, apply_fixes
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from tests.slow.cli.test_setup import OPT_OUT_FLAGS, PROD, User
from tests.slow.cli.test_setup import user as user
from tests.unit.cli import clusters
from tests.unit.cli.check_results import Stacks

pytestmark = pytest.mark.usefixtures("aws")

NEW = f"{PROD} --backup-url none --alerts none"
PRIVATE = f"{NEW} --issuer later"
AGAIN = "--stack prod --yes"
OPEN = f"{AGAIN} --set apiServiceType=LoadBalancer"
ISSUER = "--issuer https://id.example --audience eco2"
OFFICE = "203.0.113.0/24"
CERTIFICATE = (
    "--certificate arn:aws:acm:eu-west-1:123456789012:certificate/0a1b2c3d-0000-4000-8000-000000000000 --api-url none"
)


def eks() -> clusters.FakeCluster:
    controller = clusters.k8s_object("aws-load-balancer-controller", clusters.SYSTEM)
    return clusters.eks().with_objects(deployments=[controller])


def access(user: User) -> tuple[str, bool]:
    """Returns the Service's type, and whether it is exempt from require-tokens."""
    return user.config("prod")["apiServiceType"], "require-tokens" in user.policies("prod")


def deploy(user: User, pulumi: Any, cluster: clusters.FakeCluster) -> None:
    config = user.config("prod")
    root = {"type": "pulumi:pulumi:Stack", "urn": "", "outputs": {"api_users": f"Anyone {config['authIssuer']}"}}
    pulumi.stacks["prod"] = [root, clusters.namespace_in_state("default")]
    service = clusters.k8s_object("scan-api", "scan", spec={"type": config["apiServiceType"]})
    user.cluster = cluster.with_objects(services=[service], nodes=clusters.data_nodes(3))


@pytest.mark.parametrize("cluster", [clusters.gke, eks])
def test_default_answers_keep_prod_private(user: User, cluster: Any, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = cluster()
    user.types("", "", "")
    assert user.setup(PROD) == 0
    assert access(user) == ("ClusterIP", False)
    assert "\n  kubectl -n scan port-forward svc/scan-api 8080:80\n" in capsys.readouterr().out
    before = user.files()
    user.types()
    assert user.setup("--stack prod") == 0
    assert user.files() == before


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("--issuer none", ("LoadBalancer", True)),
        (ISSUER, ("LoadBalancer", False)),
        (f"{ISSUER} --set apiServiceType=ClusterIP", ("ClusterIP", False)),
        (f"--issuer later --set clientCidrs={OFFICE}", ("LoadBalancer", False)),
        ("--issuer later --set clientCidrs=0.0.0.0/1,128.0.0.0/1", ("ClusterIP", False)),
        ("--issuer later --set apiLoadBalancerScheme=internal", ("ClusterIP", False)),
        ("--issuer later --set clientCidrs=office --force", ("ClusterIP", False)),
        ("--set gatewayNamespace=ingress", ("ClusterIP", False)),
    ],
)
def test_access_of_new_prod_on_gke(user: User, words: str, expected: tuple[str, bool]) -> None:
    user.cluster = clusters.gke()
    assert user.setup(f"{NEW} --certificate none {words}") == 0
    assert access(user) == expected


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("", "ClusterIP"),
        ("--set authIssuer=", "ClusterIP"),
        ("--set apiServiceType=LoadBalancer", "LoadBalancer"),
        ("--issuer none", "LoadBalancer"),
    ],
)
@pytest.mark.parametrize("protects_data", [False, True])
def test_access_does_not_depend_on_protect_data(
    user: User, capsys: pytest.CaptureFixture[str], protects_data: bool, words: str, expected: str
) -> None:
    user.cluster = clusters.gke()
    file = user.folder / "Pulumi.prod.yaml"
    file.write_text(file.read_text().replace("protectData: true", f"protectData: {str(protects_data).lower()}"))
    if protects_data and "ssuer" not in words:
        words += " --set authIssuer="  # Without a terminal, a production stack needs an answer.
    for command in (f"{NEW} --certificate none {words}", AGAIN):
        assert user.setup(command) == 0
        assert user.config("prod")["apiServiceType"] == expected
        assert ("Anybody who reaches" if expected == "LoadBalancer" else "API is private") in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "deleted"),
    [
        ("prod", "protectData"),
        ("prod", "protectData|aws|Replicas|Seconds"),
        ("staging", "protectData"),
        ("staging", "protectData|aws"),
    ],
)
def test_prod_with_deleted_lines_stays_private(user: User, name: str, deleted: str) -> None:
    user.cluster = clusters.gke()
    lines = (user.folder / "Pulumi.prod.yaml").read_text().splitlines(keepends=True)
    (user.folder / f"Pulumi.{name}.yaml").write_text("".join(line for line in lines if not re.search(deleted, line)))
    for command in (NEW, AGAIN):
        assert user.setup(command.replace("--stack prod", f"--stack {name}")) == 0
        assert user.config(name)["apiServiceType"] == "ClusterIP"


@pytest.mark.parametrize("has_terminal", [False, True])
def test_dev_with_a_load_balancer_is_asked_or_warned(
    user: User, capsys: pytest.CaptureFixture[str], has_terminal: bool
) -> None:
    user.cluster = clusters.gke()
    file = user.folder / "Pulumi.dev.yaml"
    file.write_text(f"{file.read_text()}  eco2:apiServiceType: LoadBalancer\n")
    if has_terminal:
        user.types("")
    assert user.setup(PROD.replace("--stack prod", "--stack dev")) == 0
    assert user.config("dev")["apiServiceType"] == ("ClusterIP" if has_terminal else "LoadBalancer")
    assert ("API is private" if has_terminal else "Anybody who reaches") in capsys.readouterr().out


@pytest.mark.parametrize(
    ("cluster", "expected"), [(eks, "service.k8s.aws/nlb"), (clusters.auto_mode, "eks.amazonaws.com/nlb")]
)
def test_deployed_api_without_aws_resources_opens_with_a_class(stack: Stacks, cluster: Any, expected: str) -> None:
    private = clusters.k8s_object("scan-api", "scan", spec={"type": "ClusterIP"})
    live = cluster().with_objects(services=[private])
    deployed = replace(stack("prod", awsClusterName=""), resources=(clusters.namespace_in_state("default"),))
    assert "cannot reach" not in str(list(check_eks(deployed, live)))
    plan = SetupPlan(deployed)
    apply_fixes(plan, live, {"aws": check_eks})
    assert plan.values == {"eco2:apiLoadBalancerClass": expected}
    assert "cannot reach" in str(list(check_eks(plan.stack, live)))


@pytest.mark.parametrize(("values", "warns"), [({}, True), ({"kubernetes:kubeconfig": "config"}, False)])
def test_new_stack_with_an_esc_environment_is_warned_about_its_kubeconfig(
    stack: Stacks, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], values: dict, warns: bool
) -> None:
    monkeypatch.setattr(Stack, "cluster", lambda _: clusters.gke())
    _connect_to_cluster(replace(stack("prod"), has_environments=True).with_settings(values))
    assert ("pulumi env run" in capsys.readouterr().err) == warns


def test_internal_load_balancer_needs_no_exemption(user: User) -> None:
    user.cluster = eks()
    assert user.setup(f"{PRIVATE} {CERTIFICATE} --set apiLoadBalancerScheme=internal") == 0
    assert access(user) == ("LoadBalancer", False)


@pytest.mark.parametrize("is_deployed", [False, True])
@pytest.mark.parametrize("choice", [0, 1], ids=["issuer", "ranges"])
def test_printed_steps_open_the_api_on_eks(
    user: User, pulumi: Any, capsys: pytest.CaptureFixture[str], choice: int, is_deployed: bool
) -> None:
    user.cluster = eks()
    assert user.setup(f"{PRIVATE} --set apiServiceType=ClusterIP") == 0
    output = capsys.readouterr().out.replace("URL", "https://id.example").replace("RANGES", OFFICE)
    *protections, opening = re.findall(r"(?m)^  eco2 setup (.*)", output)
    for words in (protections[choice], f"{opening} {CERTIFICATE}"):
        assert access(user) == ("ClusterIP", False)
        if is_deployed:
            deploy(user, pulumi, eks())
        assert user.setup(f"{words} --yes") == 0
    assert access(user) == ("LoadBalancer", False)
    balancer = [user.config("prod")[f"apiLoadBalancer{part}"] for part in ("Class", "Scheme", "Targets")]
    assert balancer == ["service.k8s.aws/nlb", "internet-facing", "ip"]


def test_load_balancer_on_eks_waits_until_the_issuer_is_deployed(user: User, pulumi: Any) -> None:
    user.cluster = eks()
    user.setup(PRIVATE)
    deploy(user, pulumi, eks())
    assert user.setup(f"{AGAIN} {ISSUER}") == 0
    with pytest.raises(CliError, match="does not check this issuer's tokens yet"):
        user.setup(OPEN)


def test_unprotected_api_opens_only_with_issuer_none(user: User) -> None:
    user.cluster = clusters.gke()
    user.setup(PRIVATE)
    with pytest.raises(CliError, match="anybody could act as any user"):
        user.setup(OPEN)
    assert user.setup(f"{OPEN} --issuer none") == 0
    assert access(user) == ("LoadBalancer", True)


@pytest.mark.parametrize("words", [CERTIFICATE, "--certificate none --set apiServiceType=LoadBalancer"])
def test_requested_load_balancer_needs_an_explicit_answer(user: User, words: str) -> None:
    user.cluster = eks()
    with pytest.raises(CliError, match="anybody could act as any user"):
        user.setup(f"{PRIVATE} {words}")
    left = user.types("", "none")
    assert user.setup(f"{NEW} {words}") == 0
    assert (list(left), access(user)) == ([], ("LoadBalancer", True))


def test_deployed_open_stack_does_not_change(user: User, pulumi: Any) -> None:
    user.cluster = clusters.eks()
    user.setup(f"{PROD} {OPT_OUT_FLAGS}")
    deploy(user, pulumi, eks())
    before = user.files()
    assert user.setup(AGAIN) == user.setup(f"{AGAIN} --issuer later") == 0
    with pytest.raises(CliError, match="pulumi config set --stack prod eco2:apiServiceType ClusterIP"):
        user.setup(f"{AGAIN} --set apiServiceType=ClusterIP")
    assert user.files() == before


def test_exemptions_of_other_services_stay(user: User) -> None:
    user.cluster = clusters.gke()
    rules = {"require-tokens": {"services": ["scan/scan-api", "scan/demo"]}}
    (user.folder / "policies" / "prod.json").write_text(json.dumps(rules))
    user.setup(PRIVATE)
    assert user.policies("prod")["require-tokens"] == {"services": ["scan/demo"]}


@pytest.mark.parametrize(
    ("values", "callers"),
    [
        ({}, "Anybody"),
        ({"apiServiceType": "ClusterIP"}, "inside the cluster"),
        ({"clientCidrs": OFFICE}, "eco2:clientCidrs"),
        ({"apiLoadBalancerScheme": "internal"}, "private network"),
    ],
)
def test_warning_names_who_can_call_the_api(stack: Stacks, values: dict[str, str], callers: str) -> None:
    assert callers in list(check_access(stack("prod", **values)))[-1].text
