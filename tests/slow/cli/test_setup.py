import io
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from eco2._base.errors import CliError
from eco2._cli.images.registry import RegistryImage
from eco2._cli.preflight import images as image_checks
from eco2._cli.preflight.platforms import AUTO_MODE_DRIVER
from eco2._cli.setup import questions
from eco2._cli.setup.options import BACKUP_VARIABLES
from infra.library.settings.cluster import LIBRARY_SETTINGS
from tests.common.cli import clusters
from tests.common.cli.setup import DEV, DIGEST, OPERATOR, OPT_OUT_FLAGS, PROD, User, user

__all__ = ["user"]


def test_dev_setup_is_complete_and_idempotent(user: User, pulumi: Any, capsys: pytest.CaptureFixture[str]) -> None:
    assert user.setup(DEV) == 0
    config = user.config()
    output = capsys.readouterr().out
    assert user.built == ["eco2:appImage", "eco2:modelImage"]
    assert config["appImage"].startswith("registry.example/me/eco2-app:")
    assert config["clusterOperatorImage"] == f"example.org/op:1@{DIGEST}"
    assert len(config["clusterOperatorManifestSha256"]) == 64
    passwords = {config[key]["secure"][::-1] for key in ("redisPassword", "postgresPassword")}
    assert [len(password) for password in passwords] == [48, 48]
    assert not any(password in output + str(pulumi.commands) for password in passwords)
    assert user.policies()["limit-image-registries"] == {"own": ["registry.example/me/eco2-app"]}
    assert user.policies()["require-data-nodes"] == {"domain": ""}
    assert user.policies()["limit-requests-to-nodes"]["cpu"] == {"other": "4000m"}

    before = user.files()
    for words in (DEV, "--stack dev", "--stack dev --rebuild"):
        assert user.setup(words) == 0
        assert "No changes are needed" in capsys.readouterr().out
    assert (user.files(), len(user.built)) == (before, 2)


def test_setup_refuses_a_context_name_that_other_clusters_have(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster.current_context = "default"
    before = user.files()
    assert user.setup(DEV) == 1
    assert "Run: kubectl config rename-context default NAME" in capsys.readouterr().out
    assert user.files() == before


@pytest.mark.parametrize(("name", "option"), [("mine", ""), ("default", "--set kubernetes:context=default")])
def test_setup_ties_the_stack_to_the_context(user: User, name: str, option: str) -> None:
    user.cluster.current_context = name
    assert user.setup(f"{DEV} {option}") == 0
    user.cluster.current_context = "other"
    assert user.setup(DEV) == 0
    assert user.config()["kubernetes:context"] == name


@pytest.mark.parametrize("setting", ["context=", "kubeconfig=dev.yaml"])
def test_setup_keeps_the_users_choice_of_cluster(user: User, setting: str) -> None:
    assert user.setup(f"{DEV} --set kubernetes:{setting}") == 0
    assert not user.config().get("kubernetes:context")


@pytest.mark.parametrize("example", ["celery", "django", "queues"])
@pytest.mark.parametrize("create_cluster", [clusters.k3s, clusters.gke, clusters.eks, clusters.auto_mode])
def test_setup_writes_only_settings_that_the_library_reads(
    user: User, tmp_path: Path, example: str, create_cluster: Any
) -> None:
    user.folder = clusters.project(tmp_path / example, example)
    user.cluster = create_cluster().with_prometheus("watch", "watch")
    (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
    assert user.setup("--stack prod --yes --force --registry registry.example/me --encrypted-storage yes") == 0
    assert {key for key in user.config("prod") if ":" not in key} <= LIBRARY_SETTINGS


def test_setup_of_a_templates_prod_needs_three_nodes_and_pins_cloudnative_pg(
    user: User, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    user.folder = clusters.project(tmp_path / "site", "django")
    (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
    command = "--stack prod --yes --registry registry.example/me --encrypted-storage yes"
    before = user.files()
    assert user.setup(command) == 1
    assert "The cluster has 1 of 3. Add nodes" in capsys.readouterr().out
    assert user.files() == before

    user.cluster = clusters.kind(workers=3)
    assert user.setup(command) == 0
    assert user.config("prod")["postgresOperatorManifestSha256"]
    assert user.policies("prod")["require-store-replicas"] == {"least": 3}


def test_prod_setup_remembers_none_and_accepts_later_value(user: User) -> None:
    user.cluster = clusters.gke()
    assert user.setup(f"{PROD} {OPT_OUT_FLAGS}") == 0
    config = user.config("prod")
    before = user.files()
    assert (config["highAvailability"], config["userScansPerDay"], config["awsClusterName"]) == ("true", "200", "")
    assert "userOpenScans" not in config
    assert config["postgresOperatorImage"].endswith(DIGEST)
    assert user.setup("--stack prod") == 0
    assert user.files() == before

    user.monkeypatch.setenv("ECO2_ALERT_URL", "http://relay.ops.svc:8080/alerts")
    assert user.setup("--stack prod --yes --issuer https://id.example --audience eco2 --alerts webhook") == 0
    config = user.config("prod")
    assert config["authJwksUri"] == "https://id.example/keys"
    assert (config["alertReceiverNamespace"], config["alertReceiverPorts"]) == ("ops", "8080")
    assert "secure" in config["alertWebhookUrl"]
    assert config["alertmanagerImage"].endswith(DIGEST)
    assert "require-tokens" not in user.policies("prod")


def test_interactive_setup_asks_each_question_once(user: User, pulumi: Any) -> None:
    user.cluster = clusters.gke()
    user.monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE_FILE")
    left = user.types(
        *("neither", "external", "", " sk-123 "),
        *("https://id.example", "eco2"),
        *("s3://backups/prod", "https://s3.example", "AKIA1", "hidden", "none"),
        *("registry.example/me", "y"),
        *("phrase", "typo", "phrase", "phrase"),
    )
    assert user.setup("--stack prod") == 0
    assert not list(left)
    config = user.config("prod")
    assert (config["modelApiKey"], config["backupSecretAccessKey"]) == ({"secure": "321-ks"}, {"secure": "neddih"})
    assert (config["backupEndpoint"], config["apiCertificateArn"]) == ("https://s3.example", "")
    assert pulumi.passphrases == {"phrase"}


def test_non_interactive_setup_lists_missing_flags(user: User) -> None:
    user.cluster = clusters.gke()
    with pytest.raises(CliError) as error:
        user.setup("--stack prod --yes")
    for flag in ("--model", "--issuer", "--backup-url", "--alerts", "--registry"):
        assert flag in str(error.value)


@pytest.mark.parametrize("way", ["dry run", "no", "failed check"])
def test_setup_needs_confirmation_and_passing_checks(user: User, pulumi: Any, way: str) -> None:
    before = user.files()
    user.types("n")
    words = {"dry run": f"{DEV} --dry-run", "no": DEV.replace("--yes", ""), "failed check": f"{DEV} --storage-class no"}
    assert user.setup(words[way]) == (0 if way == "dry run" else 1)
    assert (user.files(), user.built, pulumi.stacks) == (before, [], {})


def test_failed_write_restores_stack_file(user: User, pulumi: Any) -> None:
    before = user.files()
    pulumi.refuses = "set-all"
    with pytest.raises(CliError, match="no set-all"):
        user.setup(DEV)
    assert user.files() == before


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--set rabbitmqReplicas=3", "pulumi config set --stack dev eco2:rabbitmqReplicas 3"),
        ("--set redisPassword=0123456789abcdef", "secrets are not accepted"),
        ("--set workerReplica=3", "Did you mean eco2:workerReplicas?"),
        ("--set apiResources=1", "--path"),
        ("--set model=external", "contradicts another option"),
        ("--image logLevel=a:1", "is not an image"),
        ("--app-image eco2-app:latest", "a tag other than latest"),
        ("--model-url https://model.example", "need an external model"),
        ("--issuer unknown", "--issuer takes a URL or `none`"),
        ("--registry https://registry.example", "is not a valid registry"),
    ],
)
def test_unusable_flag_is_rejected(user: User, words: str, message: str) -> None:
    with pytest.raises(CliError) as error:
        user.setup(f"{DEV} {words}")
    assert message in str(error.value)
    assert "0123456789abcdef" not in str(error.value)


def test_set_replaces_a_request_of_the_initial_file(user: User) -> None:
    assert user.setup(f"{DEV} --set workerCpuRequest=333m") == 0
    assert user.config()["workerCpuRequest"] == "333m"


def test_deployed_stack_keeps_passwords_and_storage_class(user: User, pulumi: Any) -> None:
    pulumi.stacks["dev"] = [clusters.namespace_in_state("default")]
    with pytest.raises(CliError, match="can delete data"):
        user.setup(f"{DEV} --storage-class standard")
    assert user.setup(DEV) == 1
    user.setup(f"{DEV} --force")
    assert "appImage" in user.config()
    assert not {"redisPassword", "postgresPassword", "storageClass", "rabbitmqNodeDomain"} & set(user.config())


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_model_key_accepts_any_encoding_and_is_never_replaced(user: User, tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "key"
    for key in ("sk-1", "sk-2"):
        file.write_bytes(f"{key}\r\n".encode(encoding))
        assert user.setup(f"--stack dev --yes --app-image registry.example/app:1 --model-key-file {file}") == 0
    assert user.config()["modelApiKey"] == {"secure": "1-ks"}
    assert user.config()["appImage"] == f"registry.example/app:1@{DIGEST}"


def test_stack_file_keeps_encoding_and_crlf(user: User) -> None:
    file = user.folder / "Pulumi.dev.yaml"
    file.write_text(file.read_text(), "utf-16", newline="\r\n")
    assert user.setup(DEV) == 0
    assert "  eco2:storageClass: standard\r\n" in file.read_bytes().decode("utf-16")


def test_celery_setup_writes_image_but_no_eco2_settings(user: User, tmp_path: Path) -> None:
    user.folder = clusters.project(tmp_path / "celery", "celery")
    (user.folder / "operator.yaml").write_text(json.dumps(OPERATOR))
    with pytest.raises(CliError, match="--model applies only to Eco²'s own stack"):
        user.setup(DEV)
    assert user.setup("--stack dev --yes --registry registry.example/me") == 0
    assert user.built == ["shop:image"]
    assert user.config()["rabbitmqNodeDomain"] == ""
    assert not {"redisPassword", "storageClass", "prometheusOperatorManifestSha256"} & set(user.config())


def test_eks_setup_needs_registry_before_images(user: User, pulumi: Any, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = clusters.eks()
    network = (
        "--set awsSubnetIds=subnet-00000001,subnet-00000002,subnet-00000003 --set awsClusterSecurityGroupId=sg-0000000a"
    )
    assert user.setup(f"--stack prod --yes --model builtin {OPT_OUT_FLAGS} {network}") == 0
    assert "--target" in capsys.readouterr().out.splitlines()[-1]
    assert user.built == []
    repository = "111122223333.dkr.ecr.eu-west-1.amazonaws.com/eco2-app"
    urn = "urn:pulumi:prod::shop::eco2:registry:Registry$aws:ecr/repository:Repository::app"
    pulumi.stacks["prod"] = [
        {"type": "aws:ecr/repository:Repository", "urn": urn, "outputs": {"repositoryUrl": repository}}
    ]
    assert user.setup("--stack prod --yes") == 0
    assert user.config("prod")["appImage"].startswith(f"{repository}:")
    assert "require-encrypted-volumes" not in user.policies("prod")


def test_without_nodes_setup_asks_for_the_architecture_once(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster = clusters.autopilot()
    with pytest.raises(CliError, match="--architecture amd64"):
        user.setup(DEV)
    left = user.types("x86", "amd64,arm64")
    user.monkeypatch.setattr(
        image_checks, "fetch_image_info", lambda _: RegistryImage(DIGEST, frozenset({"amd64", "arm64"}), False)
    )
    assert user.setup(DEV) == 0
    assert not list(left)
    assert "-amd64-arm64@" in user.config()["appImage"]
    assert "warning nodes:" in capsys.readouterr().out
    assert user.policies()["limit-requests-to-nodes"]["enforcementLevel"] == "advisory"
    assert user.setup("--stack dev") == 0


@pytest.mark.parametrize(("architecture", "code"), [("amd64", 0), ("arm64", 1)])
def test_images_are_checked_against_the_architecture_of_the_flag(user: User, architecture: str, code: int) -> None:
    """The registry has every image for amd64 only."""
    user.cluster = clusters.autopilot()
    assert user.setup(f"{DEV} --architecture {architecture}") == code


@pytest.mark.parametrize(
    ("words", "has_keys", "expected"),
    [
        ("", False, {"awsBackups": "true"}),
        ("--backup-url s3://mine/prod", False, {"awsBackups": "true", "backupUrl": "s3://mine/prod"}),
        ("--backup-url none", False, {"backupUrl": ""}),
        ("--backup-url s3://mine/prod", True, {"backupUrl": "s3://mine/prod", "backupAccessKeyId": {"secure": "yek"}}),
    ],
)
@pytest.mark.usefixtures("aws")
def test_new_stack_on_eks_needs_no_keys_for_its_backups(
    user: User, words: str, has_keys: bool, expected: dict[str, Any]
) -> None:
    user.cluster = clusters.eks()
    for variable in BACKUP_VARIABLES * has_keys:
        user.monkeypatch.setenv(variable, "key")
    assert user.setup(f"--stack prod --yes --model builtin --issuer none --certificate none --alerts none {words}") == 0
    config = user.config("prod")
    before = user.files()
    assert {key: config[key] for key in ("awsBackups", "backupUrl", "backupAccessKeyId") if key in config} == expected
    assert user.setup("--stack prod") == 0
    assert user.files() == before


def test_setup_writes_nothing_for_prod_on_auto_mode(user: User, capsys: pytest.CaptureFixture[str]) -> None:
    user.cluster, before = clusters.auto_mode(), user.files()
    assert user.setup(f"{PROD} {OPT_OUT_FLAGS}") == 1
    assert "failed  aws: The cluster uses EKS Auto Mode" in capsys.readouterr().out
    assert user.files() == before

    user.cluster = clusters.auto_mode().with_objects(storageclasses=[clusters.storage_class("auto", AUTO_MODE_DRIVER)])
    enforcing = clusters.k8s_object(
        "amazon-vpc-cni", clusters.SYSTEM, data={"enable-network-policy-controller": "true"}
    )
    user.cluster.with_objects(configmaps=[enforcing])
    assert user.setup(f"{PROD} {OPT_OUT_FLAGS} --set awsClusterName= --encrypted-storage yes") == 0
    assert (user.config("prod")["storageClass"], user.config("prod")["highAvailability"]) == ("auto", "true")


def test_oidc_discovery_finds_jwks_and_checks_issuer(monkeypatch: pytest.MonkeyPatch) -> None:
    document = {"issuer": "https://id.example/", "jwks_uri": "https://id.example/jwks"}
    pages = {"https://id.example/.well-known/openid-configuration": json.dumps(document).encode()}
    monkeypatch.setattr("urllib.request.urlopen", lambda url, timeout: io.BytesIO(pages.get(url, b"<html>")))
    assert questions.discover_jwks_url("https://id.example/") == "https://id.example/jwks"
    assert questions.discover_jwks_url("https://other.example") == ""
    with pytest.raises(CliError, match="Pass that value to --issuer"):
        questions.discover_jwks_url("https://id.example")


def test_commands_import_no_linux_only_modules() -> None:
    """Only our imports are checked: the standard library and other packages handle Windows themselves."""
    script = """
import builtins, signal, sys
real = builtins.__import__
def guarded(name, globals=None, *more, **named):
    importer = (globals or {}).get("__name__", "").partition(".")[0]
    if importer in ("eco2", "lab", "infra", "app") and name in ("fcntl", "grp", "pty", "pwd", "resource", "termios"):
        raise SystemExit(f"{globals['__name__']} imports {name}")
    return real(name, globals, *more, **named)
builtins.__import__ = guarded
del signal.SIGHUP, signal.SIGKILL
import eco2._cli.doctor.command, eco2._cli.setup.command, eco2._cli.main
sys.argv = ["eco2", "setup", "--stack", "dev"]
eco2._cli.setup.command.set_up_stack = lambda *_: 7
sys.exit(eco2._cli.main.main())
"""
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (7, "")
