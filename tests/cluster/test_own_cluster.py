"""From an empty folder to a completed scan with the installed package: `eco2 init`, `eco2 setup` and `pulumi up`.

Here the lab acts as an ordinary cluster with the nodes that prod needs. It deploys nothing itself, and its nodes pull
the stack's images from a registry. The cluster is empty until the first test that uses ``deployed``.
"""

import json
import re
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from app import topology
from lab.clients.brokers import run_rabbitmqctl
from lab.clients.shell import Shell
from lab.kubernetes.nodes import REGISTRY
from tests.cluster.forwarding import forwarded_api
from tests.cluster.new_user import LAB_FLAGS, ManifestServer, NewUser, create_new_user, empty_lab, shared_folder
from tests.cluster.reachability import running_pods
from tests.cluster.workloads import REWARDS, scaled
from tests.common.clients import Json, ModelControl, Scans, wait_for
from tests.common.package import install_language_host
from tests.common.registry import Registry

pytestmark = pytest.mark.long

MODEL_KEY = "the-key-of-the-model"
SETUP = f"echo {MODEL_KEY} | eco2 setup --yes {LAB_FLAGS}"
ONLY_IN_PROD = ("postgresOperator", "postgresCluster", "alertmanager")
NOBODY = 65534


@pytest.fixture(scope="module")
def shared_dir() -> Iterator[Path]:
    with shared_folder() as folder:
        yield folder


@pytest.fixture(scope="module")
def registry(shared_dir: Path) -> Iterator[Registry]:
    settings = ("--set=highAvailability=true", "--set=alertmanagerImage=alertmanager")
    with empty_lab(shared_dir, "--stack=prod", *settings) as running:
        yield running


@pytest.fixture(scope="module")
def user(shared_dir: Path, registry: Registry) -> Iterator[NewUser]:
    with ManifestServer() as releases:
        yield create_new_user(shared_dir, releases)


@pytest.fixture(scope="module")
def empty_cluster(user: NewUser) -> dict[str, Json]:
    return user.cluster()


def dev_setup_command(user: NewUser) -> str:
    return f"{SETUP} --stack dev --registry {REGISTRY}/own {user.image_flags(*ONLY_IN_PROD)}"


@pytest.fixture(scope="module")
def setup_output(user: NewUser, empty_cluster: dict[str, Json]) -> str:
    """Returns the output of the first setup."""
    user.run_shell("eco2 init")
    result = user.run_shell(dev_setup_command(user))
    return result.stdout + result.stderr


def assert_a_second_run_changes_nothing(user: NewUser, registry: Registry) -> None:
    before = user.stack_file("dev").read_text(), registry.tags("own/eco2-app")
    for command in (dev_setup_command(user), "eco2 setup --stack dev --yes"):
        user.run_shell(command)
        assert (user.stack_file("dev").read_text(), registry.tags("own/eco2-app")) == before, command


def test_setup_pins_images_to_registry_digests(user: NewUser, registry: Registry, setup_output: str) -> None:
    images = {key: value for key, value in user.settings("dev").items() if key.endswith("Image")}
    assert images["appImage"].startswith(f"{REGISTRY}/own/")
    assert set(images) == {key for key in user.images if not key.startswith(ONLY_IN_PROD)}
    kinds = "application/vnd.oci.image.manifest.v1+json, application/vnd.docker.distribution.manifest.v2+json"
    for image in images.values():
        name, tag, digest = re.split("[:@]", image.removeprefix(f"{REGISTRY}/"), maxsplit=2)
        response = registry.client.head(f"/v2/{name}/manifests/{tag}", headers={"Accept": kinds})
        assert response.headers["Docker-Content-Digest"] == digest
        assert digest in setup_output


def test_setup_encrypts_secrets_and_never_prints_them(user: NewUser, setup_output: str) -> None:
    config = json.loads(user.run_shell("pulumi config --show-secrets --json").stdout)
    secrets = {key: setting["value"] for key, setting in config.items() if setting["secret"]}
    assert secrets["eco2:modelApiKey"] == MODEL_KEY
    assert secrets["eco2:redisPassword"] != secrets["eco2:postgresPassword"]
    assert not [key for key, value in secrets.items() if value in setup_output + user.stack_file("dev").read_text()]


@pytest.mark.usefixtures("setup_output")
def test_second_setup_changes_nothing(user: NewUser, registry: Registry) -> None:
    assert_a_second_run_changes_nothing(user, registry)


@pytest.mark.usefixtures("setup_output")
def test_setup_and_doctor_need_neither_root_nor_go(user: NewUser, shared_dir: Path) -> None:
    """This user has only Python, pulumi and kubectl, and is given the prebuilt image."""
    home = shared_dir / "nobody"
    programs = Path(user.shell.environment["KUBECONFIG"]).with_name("bin")
    home.mkdir(mode=0o700)
    for program in ("pulumi", "kubectl"):
        shutil.copy(programs / program, home)
    install_language_host(home)
    variables = {
        "PATH": f"{shared_dir / 'environment' / 'bin'}:{home}",
        "HOME": home,
        "PULUMI_HOME": home / ".pulumi",
        "KUBECONFIG": home / "kubeconfig",
        "PULUMI_BACKEND_URL": f"file://{home}",
        "PULUMI_CONFIG_PASSPHRASE": "nobody's",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
    }
    as_nobody = ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "env", "--ignore-environment")
    flags = f"--app-image {user.settings('dev')['appImage']} {user.image_flags(*ONLY_IN_PROD)}"
    commands = f"eco2 init own && cd own && {SETUP} --stack dev {flags} && eco2 doctor --stack dev"
    (home / "kubeconfig").write_text(user.shell.kubectl("config", "view", "--flatten"))
    user.shell("chown", "--recursive", f"{NOBODY}:{NOBODY}", str(home))
    user.shell(*as_nobody, *(f"{k}={v}" for k, v in variables.items()), "/bin/sh", "-c", commands, cwd=home)

    def plain(settings: Json) -> Json:
        return {key: value for key, value in settings.items() if "secure" not in str(value)}

    assert plain(user.settings("dev", str(home / "own"))) == plain(user.settings("dev"))


@pytest.mark.usefixtures("setup_output")
def test_prod_setup_sets_a_daily_limit_and_passes_preview(user: NewUser) -> None:
    user.run_shell("eco2 init production")
    secrets = (
        "ECO2_BACKUP_ACCESS_KEY_ID=id ECO2_BACKUP_SECRET_ACCESS_KEY=key ECO2_ALERT_URL=https://alerts.example/hook"
    )
    answers = (
        "--issuer https://issuer.example --audience eco2 --jwks-uri https://issuer.example/jwks.json "
        "--encrypted-storage yes "
        "--certificate none --backup-url s3://backups/eco2 --backup-endpoint http://s3.s3.svc:8333 --alerts webhook"
    )
    flags = f"--app-image {user.settings('dev')['appImage']} {user.image_flags('postgresImage')}"
    user.run_shell(f"export {secrets} && {SETUP} --stack prod {answers} {flags}", "production")

    settings = user.settings("prod", "production")
    assert int(settings["userScansPerDay"]) > 0
    plan = user.run_shell(
        "pulumi preview --policy-pack policies --policy-pack-config policies/prod.json", "production"
    ).stdout
    assert "postgresql.cnpg.io/v1:ScheduledBackup" in plan
    assert "monitoring.coreos.com/v1:Alertmanager" in plan
    assert " aws:" not in plan


@pytest.mark.usefixtures("empty_cluster")
def test_celery_example_setup_builds_and_passes_preview(user: NewUser) -> None:
    user.run_shell("eco2 init shop --example celery")
    flags = user.image_flags("postgres", "prometheus", "alertmanager", "gateway")
    user.run_shell(f"eco2 setup --stack dev --yes --registry {REGISTRY}/own {flags}", "shop")

    assert re.fullmatch(rf"{REGISTRY}/own/shop:\S+@sha256:\w+", user.settings("dev", "shop")["shop:image"])
    assert "rabbitmq.com/v1beta1:RabbitmqCluster" in user.run_shell("pulumi preview", "shop").stdout


@pytest.mark.usefixtures("setup_output")
def test_setup_does_not_modify_cluster(user: NewUser, empty_cluster: dict[str, Json]) -> None:
    assert "StorageClass /gp3" in empty_cluster
    assert user.cluster() == empty_cluster


@pytest.fixture(scope="module")
def deployed(user: NewUser, setup_output: str) -> Shell:
    user.run_shell("pulumi up --yes --skip-preview")
    for namespace in ("scan", "character", "auth"):
        user.shell.kubectl("rollout", "status", "deployment", f"--namespace={namespace}", "--timeout=180s")
    return user.shell


@pytest.fixture(scope="module")
def stand_in_model(user: NewUser) -> Iterator[ModelControl]:
    with httpx.Client(base_url=f"http://{user.shell.get_cluster_ip('model', 'model')}:8000", timeout=30) as http:
        ModelControl(http).call_control_api(vision_seconds=0.2, answer_seconds=0.2)
        yield ModelControl(http)


@pytest.mark.usefixtures("deployed", "stand_in_model")
def test_deployed_stack_completes_scan(user: NewUser, photo: Path) -> None:
    with forwarded_api(user.shell) as http:
        scans = Scans(http)
        status = scans.settle(scans.submit(photo))
    assert status["status"] == "completed", status
    assert status["result"]["answer"]


def test_deployed_stack_admits_only_a_port_forward_with_a_local_host(deployed: Shell) -> None:
    pods = {pod.kind: pod for pod in running_pods(deployed.get("pods")["items"])}
    service = deployed.get_cluster_ip("scan", "scan-api")
    targets = [(service, 80), (pods["scan/gateway"].address, 8080), (pods["scan/scan-api"].address, 8000)]
    neighbour = pods["model/model"]
    assert neighbour.reaches([(pods["kube-system/kube-dns"].address, 53), *targets]) == [True, False, False, False]
    with forwarded_api(deployed) as http:
        assert http.get("/features").status_code == 200
        rebound = http.get("/features", headers={"Host": "rebound.example:8080"})
    assert (rebound.status_code, "eco2:allowedHosts" in rebound.text) == (421, True)


def test_nodes_pull_image_built_by_setup(user: NewUser, deployed: Shell, registry: Registry) -> None:
    [pod] = deployed.list_pods("scan", "scan-api")
    assert pod["spec"]["containers"][0]["image"] == user.settings("dev")["appImage"]
    assert re.search(r'GET /v2/own/eco2-app/blobs/\S+ HTTP/1.1" 200 .*"containerd/', registry.log.read_text())


@pytest.mark.usefixtures("deployed")
def test_setup_does_not_treat_own_operators_as_existing(user: NewUser, registry: Registry) -> None:
    assert_a_second_run_changes_nothing(user, registry)


@pytest.mark.usefixtures("deployed", "stand_in_model")
def test_doctor_passes_and_sends_test_scan(user: NewUser) -> None:
    assert "reward decision completed" in user.run_shell("eco2 doctor --stack dev").stdout


@pytest.mark.usefixtures("deployed")
def test_dead_letters_command_finds_worker(user: NewUser) -> None:
    output = user.run_shell("eco2 dead-letters list --stack dev --task-id none").stderr
    assert "The app eco2 has no dead letters that match." in output


@pytest.mark.usefixtures("deployed")
def test_second_project_setup_detects_operators_and_namespace_conflicts(user: NewUser) -> None:
    user.run_shell("eco2 init second")
    before = user.stack_file("dev", "second").read_text()
    result = user.run_shell(dev_setup_command(user), "second", check=False)
    assert re.search(r"(?m)^ok +rabbitmq operators: .* shares ", result.stdout)
    assert "eco2:monitoringOperator: false" in result.stdout
    assert re.search(r"(?m)^failed +namespaces: .* belong to the stack \S+/dev,", result.stdout)
    assert (result.returncode, user.stack_file("dev", "second").read_text()) == (1, before)


def assert_doctor_reports(user: NewUser, *words: str, options: str = "--no-scan") -> None:
    """Asserts that doctor reports the problem in one line. It retries, because doctor tolerates brief waits."""
    deadline = time.monotonic() + 120
    while True:
        result = user.run_shell(f"eco2 doctor --stack dev {options}", check=False)
        if any(
            line.startswith("failed") and all(word in line for word in words) for line in result.stdout.splitlines()
        ):
            break
        assert time.monotonic() < deadline, result.stdout + result.stderr
    assert result.returncode == 1


def wait_for_container(shell: Shell, namespace: str, component: str, reason: str) -> None:
    wait_for(
        reason, lambda: re.search(reason, json.dumps([pod["status"] for pod in shell.list_pods(namespace, component)]))
    )


@contextmanager
def patched_worker(shell: Shell, *how: str, until: str) -> Iterator[None]:
    """Changes the reward worker during the block, which starts once the new pod's status contains ``until``."""
    namespace, name = REWARDS
    target = (f"deployment/{name}", f"--namespace={namespace}")
    shell.kubectl("set", how[0], *target, *how[1:])
    try:
        wait_for_container(shell, namespace, name, until)
        yield
    finally:
        shell.kubectl("rollout", "undo", *target)
        shell.kubectl("rollout", "status", *target, "--timeout=120s")


@contextmanager
def deleted(shell: Shell, *which: str) -> Iterator[None]:
    found = shell.kubectl("get", *which, "--output=json")
    shell.kubectl("delete", *which)
    try:
        yield
    finally:
        shell.kubectl("create", "--filename=-", stdin=found)


def test_doctor_reports_pending_volume(user: NewUser, deployed: Shell) -> None:
    """A second PostgreSQL pod claims a volume while the StorageClass is missing."""
    scale = ("scale", "statefulset/postgres", "--namespace=postgres")
    with deleted(deployed, "storageclass/gp3"):
        deployed.kubectl(*scale, "--replicas=2")
        try:
            wait_for_container(deployed, "postgres", "postgres", "Unschedulable")
            assert_doctor_reports(user, "postgres/data-postgres-1", "is pending", "gp3", "eco2:storageClass")
        finally:
            deployed.kubectl(*scale, "--replicas=1")
            deployed.kubectl("delete", "persistentvolumeclaim/data-postgres-1", "--namespace=postgres")


def test_doctor_reports_image_pull_failure(user: NewUser, deployed: Shell) -> None:
    image = f"{REGISTRY}/own/eco2-app:never-pushed"
    with patched_worker(deployed, "image", f"*={image}", until="ErrImagePull|ImagePullBackOff"):
        assert_doctor_reports(user, "cannot be pulled", image, "eco2:appImage")


def test_doctor_reports_unschedulable_pod(user: NewUser, deployed: Shell) -> None:
    with patched_worker(deployed, "resources", "--requests=cpu=1000", "--limits=cpu=1000", until="Unschedulable"):
        assert_doctor_reports(user, "/".join(REWARDS), "cannot be scheduled", "Insufficient cpu")


def test_doctor_reports_missing_secret(user: NewUser, deployed: Shell) -> None:
    with deleted(deployed, "secret/webhooks", "--namespace=scan"):
        [pod] = deployed.list_pods("scan", "webhook-worker")
        deployed.kubectl("delete", "pod", pod["metadata"]["name"], "--namespace=scan", "--wait=false")
        wait_for_container(deployed, "scan", "webhook-worker", "CreateContainerConfigError")
        assert_doctor_reports(user, "lacks the Secret webhooks")
    deployed.kubectl("rollout", "status", "deployment/webhook-worker", "--namespace=scan", "--timeout=120s")


def test_doctor_reports_queue_without_consumers(user: NewUser, deployed: Shell) -> None:
    queue = topology.VISION.queue
    listing = ("list_queues", f"--vhost={topology.VHOST}", "name", "consumers")
    with scaled(deployed, ("scan", "scan-worker"), 0):
        wait_for("the broker's count", lambda: f"{queue}\t0" in run_rabbitmqctl(deployed, *listing).splitlines())
        assert_doctor_reports(user, "no consumer", queue)


def test_doctor_reports_full_broker_disk(user: NewUser, deployed: Shell) -> None:
    limit = json.loads(run_rabbitmqctl(deployed, "status", "--formatter=json"))["disk_free_limit"]
    run_rabbitmqctl(deployed, "set_disk_free_limit", "100000GB")
    try:
        assert_doctor_reports(user, "disk alarm")
    finally:
        run_rabbitmqctl(deployed, "set_disk_free_limit", str(limit))


@pytest.mark.usefixtures("deployed")
def test_doctor_reports_invalid_model_key(user: NewUser, stand_in_model: ModelControl) -> None:
    """Only doctor's test scan can detect this, and doctor skips the scan while any of the faults above remains."""
    with stand_in_model.set(fault="error401"):
        assert_doctor_reports(user, "key is not valid", "eco2:modelApiKey", options="")
