"""Tests that setup keeps a new prod private, and that its steps to open the API work."""

import json
import re
from dataclasses import replace
from typing import Any

import pytest

from eco2._base.errors import CliError
from eco2._cli.preflight.access import check_access
from eco2._cli.preflight.eks import check_eks
from eco2._cli.setup.command import apply_fixes, connect_to_cluster
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from tests.common.cli import clusters
from tests.common.cli.check_results import Stacks
from tests.common.cli.setup import PROD, User
from tests.common.cli.setup import user as user

pytestmark = pytest.mark.usefixtures("aws")

NEW = f"{PROD} --backup-url none --alerts none"
PRIVATE = f"{NEW} --issuer none"
AGAIN = "--stack prod --yes"
OPEN = f"{AGAIN} --set apiServiceType=LoadBalancer"
ISSUER = "--issuer https://id.example --audience eco2"
EXCEPTIONS = "--set apiAllowAnonymous=true --set apiAllowPlainHttp=true"
OFFICE = "203.0.113.0/24"
CERTIFICATE = (
    "--certificate arn:aws:acm:eu-west-1:123456789012:certificate/0a1b2c3d-0000-4000-8000-000000000000 --api-url none"
)


def eks() -> clusters.FakeCluster:
    controller = clusters.k8s_object("aws-load-balancer-controller", clusters.SYSTEM)
    return clusters.eks().with_objects(deployments=[controller])


def access(user: User) -> tuple[str, bool]:
    """Returns the Service's type, and whether it is exempt from require-tokens."""
    return user.config("prod").get("apiServiceType", "ClusterIP"), "require-tokens" in user.policies("prod")


def refusal(user: User, words: str, capsys: pytest.CaptureFixture[str]) -> str:
    """Returns the output of a run that must fail without writing anything."""
    before = user.files()
    capsys.readouterr()
    assert user.setup(words) == 1
    assert user.files() == before
    return capsys.readouterr().out


def deploy(user: User, pulumi: Any, cluster: clusters.FakeCluster) -> None:
    config = user.config("prod")
    root = {"type": "pulumi:pulumi:Stack", "urn": "", "outputs": {"api_users": f"Anyone {config['authIssuer']}"}}
    service = clusters.k8s_object("scan-api", "scan", spec={"type": access(user)[0]})
    in_state = clusters.state_resource("core/v1:Service", "scan/scan-api") | {"outputs": service}
    pulumi.stacks["prod"] = [root, clusters.namespace_in_state("default"), in_state]
    user.cluster = cluster.with_objects(services=[service], nodes=clusters.data_nodes(3))


@pytest.mark.parametrize("cluster", [clusters.gke, eks])
def test_default_answers_keep_prod_private(user: User, cluster: Any, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = cluster()
    user.types("", "", "")
    assert user.setup(PROD) == 0
    assert access(user) == ("ClusterIP", False)
    assert "\n  kubectl --context mine -n scan port-forward svc/scan-api 8080:80\n" in capsys.readouterr().out
    before = user.files()
    user.types()
    assert user.setup("--stack prod") == 0
    assert user.files() == before


@pytest.mark.parametrize("cluster", [clusters.gke, eks])
def test_issuer_and_default_answers_open_no_load_balancer(user: User, cluster: Any) -> None:
    user.cluster = cluster()
    user.types("https://id.example", "eco2", "", "", "")
    assert user.setup(PROD) == 0
    assert (user.config("prod")["authIssuer"], access(user)) == ("https://id.example", ("ClusterIP", False))


def test_certificate_that_is_typed_on_eks_opens_the_api(user: User) -> None:
    user.cluster = eks()
    user.types(CERTIFICATE.split()[1], "https://api.example.com")
    assert user.setup(f"{NEW} {ISSUER}") == 0
    assert access(user) == ("LoadBalancer", False)
    assert user.policies("prod")["forbid-public-services"] == {"services": ["scan/scan-api"]}


@pytest.mark.parametrize("words", ["--issuer none", f"--issuer none --set clientCidrs={OFFICE}"])
def test_new_prod_stays_private_unless_a_load_balancer_is_requested(user: User, words: str) -> None:
    user.cluster = clusters.gke()
    assert user.setup(f"{NEW} {words}") == 0
    assert access(user) == ("ClusterIP", False)
    assert "forbid-public-services" not in user.policies("prod")


def test_prod_needs_a_cluster_that_enforces_network_policies(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = clusters.gke().without("daemonsets")
    assert re.search(r"(?m)^failed +network policies: .*--enable-network-policy", refusal(user, PRIVATE, capsys))
    assert user.setup(PROD.replace("--stack prod", "--stack dev")) == 0


@pytest.mark.parametrize(
    ("cluster", "expected"), [(eks, "service.k8s.aws/nlb"), (clusters.auto_mode, "eks.amazonaws.com/nlb")]
)
def test_deployed_api_without_aws_resources_opens_with_a_class(stack: Stacks, cluster: Any, expected: str) -> None:
    private = clusters.k8s_object("scan-api", "scan", spec={"type": "ClusterIP"})
    live = cluster().with_objects(services=[private])
    deployed = replace(
        stack("prod", awsClusterName="", apiServiceType="LoadBalancer"),
        resources=(clusters.namespace_in_state("default"),),
    )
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
    connect_to_cluster(replace(stack("prod"), has_environments=True).with_settings(values))
    assert ("pulumi env run" in capsys.readouterr().err) == warns


def test_internal_load_balancer_needs_no_exemption(user: User) -> None:
    user.cluster = eks()
    assert (
        user.setup(f"{PRIVATE} {CERTIFICATE} --set apiLoadBalancerScheme=internal --set clientCidrs=10.1.0.0/16") == 0
    )
    assert access(user) == ("LoadBalancer", False)


@pytest.mark.parametrize("is_deployed", [False, True])
def test_printed_steps_open_the_api_on_eks(
    user: User, pulumi: Any, capsys: pytest.CaptureFixture[str], is_deployed: bool
) -> None:
    user.cluster = eks()
    assert user.setup(PRIVATE) == 0
    output = capsys.readouterr().out.replace("URL", "https://id.example").replace("--certificate ARN", CERTIFICATE)
    for words in re.findall(r"(?m)^  eco2 setup (.*)", output):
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
        user.setup(f"{OPEN} {CERTIFICATE}")


def test_unprotected_api_opens_only_with_both_exceptions(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = clusters.gke()
    user.setup(PRIVATE)
    assert "Anybody could act as any user" in refusal(user, f"{OPEN} --issuer none", capsys)
    assert "over plain HTTP" in refusal(user, f"{OPEN} {ISSUER}", capsys)
    assert user.setup(f"{OPEN} {EXCEPTIONS}") == 0
    assert access(user) == ("LoadBalancer", True)


@pytest.mark.parametrize("cluster", [clusters.gke, eks])
def test_load_balancer_in_the_stack_file_is_refused_with_default_answers(
    user: User, capsys: pytest.CaptureFixture[str], cluster: Any
) -> None:
    """Projects that an earlier `eco2 init` wrote have this line."""
    user.cluster = cluster()
    file = user.folder / "Pulumi.prod.yaml"
    file.write_text(f"{file.read_text()}  eco2:apiServiceType: LoadBalancer\n")
    user.types("")
    assert "over plain HTTP" in refusal(user, f"{NEW} {ISSUER}", capsys)
    assert user.setup(f"{NEW} {ISSUER} --set apiServiceType=ClusterIP") == 0


def test_deployed_open_stack_does_not_change(user: User, pulumi: Any) -> None:
    user.cluster = eks()
    user.setup(f"{PRIVATE} --certificate none --set apiServiceType=LoadBalancer {EXCEPTIONS}")
    deploy(user, pulumi, eks())
    before = user.files()
    assert user.setup(AGAIN) == user.setup(f"{AGAIN} --issuer none") == 0
    with pytest.raises(CliError, match="pulumi config set --stack prod eco2:apiServiceType ClusterIP"):
        user.setup(f"{AGAIN} --set apiServiceType=ClusterIP")
    assert user.files() == before


def test_deployed_load_balancer_needs_its_setting(user: User, pulumi: Any, capsys: pytest.CaptureFixture[str]) -> None:
    """A checkout that pulls the private Pulumi.prod.yaml loses the setting and the policies' exemptions."""
    user.cluster = eks()
    policies = user.folder / "policies" / "prod.json"
    shipped = policies.read_text()
    user.setup(f"{PRIVATE} --certificate none --set apiServiceType=LoadBalancer {EXCEPTIONS}")
    deploy(user, pulumi, eks())
    before = user.config("prod")
    file = user.folder / "Pulumi.prod.yaml"
    file.write_text(re.sub(r".*apiServiceType.*\n", "", file.read_text()))
    policies.write_text(shipped)
    assert "To keep the load balancer, set apiServiceType" in refusal(user, AGAIN, capsys)
    assert user.setup(f"{OPEN} {EXCEPTIONS}") == 0
    assert user.config("prod") == before
    assert {"require-tokens", "forbid-public-services"} <= user.policies("prod").keys()


def test_exemptions_of_other_services_stay(user: User) -> None:
    user.cluster = clusters.gke()
    rules = {"require-tokens": {"services": ["scan/scan-api", "scan/demo"]}}
    (user.folder / "policies" / "prod.json").write_text(json.dumps(rules))
    user.setup(f"{NEW} --certificate none {ISSUER}")
    assert user.policies("prod")["require-tokens"] == {"services": ["scan/demo"]}


@pytest.mark.parametrize(
    ("values", "callers"),
    [
        ({}, "forward its port"),
        ({"apiServiceType": "LoadBalancer", "apiAllowAnonymous": "true", "apiAllowPlainHttp": "true"}, "Anybody"),
        ({"clientCidrs": OFFICE}, "eco2:clientCidrs"),
    ],
)
def test_warning_names_who_can_call_the_api(stack: Stacks, values: dict[str, str], callers: str) -> None:
    assert callers in list(check_access(stack("prod", **values)))[-1].text
