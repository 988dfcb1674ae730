"""The installed package plans stacks in any folder, without this checkout."""

import re
import shlex
import shutil
import sys
import tarfile
import zipfile
from collections.abc import Iterator
from hashlib import sha256
from importlib.metadata import version
from pathlib import Path

import pytest

from eco2._base.cache import Cache
from eco2._base.paths import EXAMPLES, Checkout, get_cache_root
from eco2._base.processes import run
from eco2._cli.doctor.trial import PHOTO as DOCTORS_PHOTO
from eco2._engine.official_pulumi import LANGUAGE_HOST
from eco2._engine.settings import MANIFEST_KEYS, MANIFESTS
from eco2._engine.workspace import hard_link
from lab.builder.building import ensure_kubectl, ensure_pulumi
from lab.builder.manifests import Manifests
from lab.chaos.clients import PHOTO
from tests.common.clients import ROOT
from tests.common.package import Package, UvTool, build_wheel, install_language_host
from tests.common.releases import LAST_RELEASE
from tests.common.servers import Downloads
from tests.preview.projects import assert_passes_the_policies


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture(scope="module")
def package(wheel: Path) -> Package:
    return UvTool(wheel.parent, wheel)


@pytest.fixture(scope="module")
def python(package: Package) -> Path:
    return package.environment / "bin" / "python"


@pytest.fixture(scope="module")
def repository(package: Package) -> Path:
    """An application that uv and Poetry have locked, and that ignores wheels, with a Celery project in ``deploy``."""
    folder = package.folder / "application"
    folder.mkdir()
    (folder / "pyproject.toml").write_text('[project]\nname = "application"\nversion = "1"\n')
    (folder / ".gitignore").write_text("*.whl\n")
    package.run_shell("git init && uv lock && touch poetry.lock && eco2 init deploy --example celery", "application")
    return folder


def clone(package: Package, repository: Path, into: Path) -> Path:
    package.run_shell(f"git add --all && git checkout-index --all --prefix={into}/", str(repository))
    return into


@pytest.fixture
def colleague_shell(tmp_path: Path) -> Iterator[str]:
    """Shell commands that give a colleague Pulumi and a server with its Kubernetes plugin, but no Eco²."""
    install_pulumi(tmp_path / "bin", tmp_path / "downloads")
    host = tmp_path / "bin" / LANGUAGE_HOST
    host.write_text(f"#!{sys.executable} -u\n{host.read_text()}")
    (tmp_path / "bin" / "python3").symlink_to(Path(sys.executable).resolve())
    with Downloads(tmp_path / "downloads") as server:
        yield (
            f"export PATH={tmp_path}/bin:$PATH PULUMI_HOME={tmp_path}/home PULUMI_BACKEND_URL=file://{tmp_path} "
            f"PULUMI_PLUGIN_DOWNLOAD_URL_OVERRIDES='.*={server.url}' PULUMI_DISABLE_REGISTRY_RESOLVE=true "
            "PULUMI_SKIP_UPDATE_CHECK=true PULUMI_CONFIG_PASSPHRASE=theirs"
        )
        assert not [path for path in server.requests if "aws" in path]


def pulumi_preview(package: Package, colleague_shell: str, project: Path, downloads: Path) -> str:
    """Preview the Celery example with its policies, with Pulumi's own commands."""
    settings = {"image": "registry.example/shop:1"}
    for key in MANIFEST_KEYS:
        digest = sha256((downloads / key).read_bytes()).hexdigest()
        settings |= {f"eco2:{key}": str(downloads / key), f"eco2:{key}Sha256": digest}
    flags = " ".join(f"--plaintext {key}={value}" for key, value in settings.items())
    policies = "--policy-pack policies --policy-pack-config policies/dev.json"
    commands = f"pulumi stack init dev && pulumi config set-all {flags} && pulumi preview {policies}"
    return package.run_shell(f"{colleague_shell} && {commands}", str(project)).stdout


def install_pulumi(programs: Path, downloads: Path) -> None:
    """Lays out the lab's engine as Pulumi's installer does, with a failing Go and the downloads that Pulumi offers."""
    checkout = Checkout(ROOT)
    built = ensure_pulumi(checkout)
    programs.mkdir()
    hard_link(built["pulumi"], programs / "pulumi")
    install_language_host(programs)
    (programs / "go").symlink_to("/bin/false")
    downloads.mkdir()
    system = "-".join(run(["go", "env", "GOOS", "GOARCH"]).split())
    name = f"pulumi-resource-kubernetes-v{version('pulumi-kubernetes')}-{system}.tar.gz"
    with tarfile.open(downloads / name, "w:gz", compresslevel=0) as archive:
        archive.add(built["pulumi-resource-kubernetes"], "pulumi-resource-kubernetes")
    sources = Manifests(Cache(get_cache_root()), checkout, ensure_kubectl(checkout))
    for key in MANIFEST_KEYS:
        shutil.copyfile(sources.rendered(MANIFESTS[key]), downloads / key)


@pytest.mark.long
def test_fresh_pulumi_previews_in_empty_folder_without_building(wheel: Path, tmp_path: Path) -> None:
    package = Package(tmp_path, f"{wheel}[aws]")
    install_pulumi(tmp_path / "bin", tmp_path / "downloads")
    with Downloads(tmp_path / "downloads") as server:
        machine = (
            f"PATH={shlex.quote(str(tmp_path))}/bin:$PATH PULUMI_PLUGIN_DOWNLOAD_URL_OVERRIDES='.*={server.url}' "
            f"PULUMI_HOME={shlex.quote(str(tmp_path))}/home XDG_CACHE_HOME={shlex.quote(str(tmp_path))}/cache "
            f"HTTPS_PROXY={server.url} https_proxy={server.url} NO_PROXY= no_proxy="
        )
        manifests = " ".join(f"--set {key}={server.url}/{key}" for key in MANIFEST_KEYS)
        plan = package.run_shell(" ".join([machine, "eco2 preview", "--stack prod", manifests])).stdout
    assert re.search(r"\+ \d{3} to create\n", plan), plan[-500:]
    assert "aws:eks:NodeGroup" in plan
    assert "eco2@v1.0.0" in plan, "the policy pack did not run"
    assert sorted(server.requests) == sorted(f"/{file.name}" for file in (tmp_path / "downloads").iterdir())
    assert not (tmp_path / "cache").exists()


@pytest.mark.long
def test_preview_includes_project_customisations(package: Package) -> None:
    package.run_shell("eco2 init mine")
    program = package.folder / "mine" / "stacks" / "__main__.py"
    program.write_text(program.read_text() + 'pulumi.export("mine", "yes")\n')
    plan = package.run_shell("eco2 preview --set workerReplicas=3", "mine").stdout
    assert "mine-dev" in plan
    assert re.search(r'mine +: "yes"', plan), plan[-500:]


@pytest.mark.long
def test_queues_example_passes_policies(package: Package) -> None:
    package.run_shell("eco2 init shop --example queues")
    plan = package.run_shell("eco2 preview", "shop").stdout
    assert "kubernetes:rabbitmq.com/v1beta1:Queue shop-queue-shop-dlq-invoices-" in plan
    assert "eco2:scan:Scan" not in plan
    assert "[mandatory]" not in plan


def test_init_does_not_overwrite_existing_project(package: Package) -> None:
    package.run_shell("eco2 init there --example queues")
    mine = package.folder / "there" / "Pulumi.yaml"
    mine.write_text("name: mine\n")
    refused = package.run_shell("eco2 init there", check=False)
    assert refused.returncode == 1
    assert "Pulumi.yaml" in refused.stderr
    assert mine.read_text() == "name: mine\n"


@pytest.mark.long
def test_package_installs_from_git_url(tmp_path: Path) -> None:
    package = Package(tmp_path, f"eco2-async @ git+file://{ROOT}")
    package.run_shell("eco2 render --set rabbitmqImage=rabbitmq:4.4.2 --out objects")
    assert len(list((package.folder / "objects").rglob("*.yaml"))) > 300
    package.run_shell("eco2 check objects")
    assert "eco2-async[aws]" in package.run_shell("eco2 preview --stack prod 2>&1", check=False).stdout
    package.run_shell("eco2 init mine")
    assert "aws:eks:NodeGroup" in package.run_shell("eco2 preview --stack prod", "mine").stdout


@pytest.fixture
def empty_cluster(package: Package, colleague_shell: str, tmp_path: Path) -> Iterator[str]:
    """Provides the colleague's shell, with kubectl and a server that answers every request with 404."""
    (tmp_path / "bin" / "kubectl").symlink_to(ensure_kubectl(Checkout(ROOT)))
    with Downloads(tmp_path / "downloads") as server:
        shell = f"{colleague_shell} KUBECONFIG={tmp_path}/kubeconfig"
        context = f"set-cluster none --server={server.url}", "set-context none --cluster=none", "use-context none"
        package.run_shell(" && kubectl config ".join([shell, *context]))
        yield f"{shell} NO_CLUSTER={server.url}"


@pytest.mark.long
def test_doctor_reports_uninstalled_clone(
    package: Package, repository: Path, empty_cluster: str, tmp_path: Path
) -> None:
    project = clone(package, repository, tmp_path / "clone") / "deploy"
    offline = "HTTPS_PROXY=$NO_CLUSTER https_proxy=$NO_CLUSTER NO_PROXY= no_proxy="
    doctor = package.run_shell(f"{empty_cluster} && {offline} eco2 doctor --stack dev", str(project), check=False)
    assert "Run `pulumi install`" in doctor.stdout, doctor.stdout + doctor.stderr


def test_nested_celery_project_passes_policies_in_clone(
    package: Package, repository: Path, colleague_shell: str, empty_cluster: str, tmp_path: Path
) -> None:
    """`eco2 setup` installs the requirements with uv, before it stops at its questions."""
    project = clone(package, repository, tmp_path / "clone") / "deploy"
    setup = package.run_shell(f"{empty_cluster} && eco2 setup --stack dev", str(project), check=False)
    assert "Setting up the stack dev" in setup.stdout, setup.stderr
    assert_passes_the_policies(pulumi_preview(package, colleague_shell, project, tmp_path / "downloads"))
    assert not (project.parent / ".venv").exists()


@pytest.mark.long
@pytest.mark.parametrize("first", ["pulumi install", "true"], ids=["pulumi install", "the first preview"])
def test_pulumi_installs_clone_without_aws_plugin(
    package: Package, repository: Path, colleague_shell: str, tmp_path: Path, first: str
) -> None:
    project = clone(package, repository, tmp_path / "clone") / "deploy"
    package.run_shell(f"{colleague_shell} && {first}", str(project))
    assert_passes_the_policies(pulumi_preview(package, colleague_shell, project, tmp_path / "downloads"))
    assert_passes_the_policies(package.run_shell("stacks/.venv/bin/eco2 preview", str(project)).stdout)


@pytest.mark.long
def test_pulumi_install_restores_a_checkout(package: Package, colleague_shell: str, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    package.run_shell(f"git clone --quiet {ROOT} {clone} && touch {tmp_path}/uv.lock")
    package.run_shell(f"{colleague_shell} && pulumi install --no-plugins", str(clone))
    plan = package.run_shell(".venv/bin/python -m eco2 preview", str(clone)).stdout
    assert "eco2:scan:Scan" in plan
    assert "eco2@v1.0.0" in plan


@pytest.mark.long
def test_released_project_previews_before_and_after_update(package: Package, repository: Path, tmp_path: Path) -> None:
    """The project is in a folder below another project's lock files."""
    folder = clone(package, repository, tmp_path / "clone")
    Package(tmp_path, LAST_RELEASE.root).run_shell("eco2 init released --example celery", str(folder))
    project = str(folder / "released")
    assert_passes_the_policies(package.run_shell("eco2 preview", project).stdout)
    package.run_shell("eco2 init --update", project)
    assert_passes_the_policies(package.run_shell("eco2 preview", project).stdout)
    assert (folder / "released" / "stacks" / ".venv").is_dir()


@pytest.mark.long
def test_pip_and_uv_installs_produce_same_project_wheel(wheel: Path, repository: Path, tmp_path: Path) -> None:
    """The layout is that of pipx: an environment that is not activated."""
    run([sys.executable, "-m", "venv", tmp_path / "environment"])
    run([tmp_path / "environment" / "bin" / "pip", "install", wheel])
    eco2 = tmp_path / "environment" / "bin" / "eco2"
    run([eco2, "init", "--example=celery", tmp_path / "shop"])
    [by_pip], [by_uv] = tmp_path.glob("shop/stacks/*.whl"), repository.glob("deploy/stacks/*.whl")
    assert by_pip.read_bytes() == by_uv.read_bytes()
    assert_passes_the_policies(run([eco2, "preview"], cwd=tmp_path / "shop"))


def test_project_wheel_has_package_files_and_no_local_paths(wheel: Path, repository: Path) -> None:
    [project_wheel] = repository.glob("deploy/stacks/*.whl")
    with zipfile.ZipFile(wheel) as built, zipfile.ZipFile(project_wheel) as packed:
        assert len(packed.namelist()) == len(built.namelist())
        assert all(packed.read(name) == built.read(name) for name in built.namelist() if ".dist-info/" not in name)
        assert not [name for name in packed.namelist() if str(wheel.parent).encode() in packed.read(name)]


@pytest.mark.long
def test_django_project_passes_policies_and_renders_without_secrets(package: Package) -> None:
    package.run_shell("eco2 init site --example django")
    plan = package.run_shell("eco2 preview", "site").stdout
    assert "eco2:job:Job shop-migrate create" in plan
    assert "eco2@v1.0.0" in plan
    assert "[mandatory]" not in plan
    package.run_shell(
        "eco2 render --set rabbitmqImage=rabbitmq:4.4.2 --set image=registry.example/site:7 --out objects", "site"
    )
    script = (package.folder / "site" / "objects" / "create-secrets.sh").read_text()
    assert 'postgresql://app:"$GENERATED_DB_DB_PASSWORD"@db-rw.db.svc' in script
    assert not re.search("[0-9a-f]{32}|from-secrets-env", script)


@pytest.mark.long
def test_celery_project_renders_with_image_and_without_secrets(package: Package) -> None:
    package.run_shell("eco2 init mill --example celery")
    package.run_shell(
        "eco2 render --set rabbitmqImage=rabbitmq:4.4.2 --set image=registry.example/mill:7 --out objects", "mill"
    )
    assert "worker-default" in package.run_shell("grep -rl registry.example/mill:7 objects", "mill").stdout
    script = (package.folder / "mill" / "objects" / "create-secrets.sh").read_text()
    assert 'amqp://shop.shop-beat:"$GENERATED_SHOP_SHOP_BEAT_PASSWORD"@' in script
    assert not re.search("[0-9a-f]{32}|from-secrets-env|MODEL_API_KEY", script)


@pytest.mark.parametrize("files", [("__init__.py", "mine.py"), ("mine.py",)], ids=["packages", "namespace packages"])
def test_user_packages_coexist_with_same_named_library_packages(
    package: Package, python: Path, tmp_path: Path, files: tuple[str, ...]
) -> None:
    for name in ("app", "infra", "tests"):
        (tmp_path / name).mkdir()
        for file in files:
            (tmp_path / name / file).touch()
    both = "import app.mine, infra.mine, tests.mine, sys; from eco2 import *; import eco2.infra.manifests"
    package.run_shell(f"""{python} -c '{both}; CeleryApp; assert "pulumi_aws" not in sys.modules'""", str(tmp_path))


def test_wheel_installs_only_eco2(wheel: Path, package: Package, python: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        assert {name.partition("/")[0] for name in archive.namelist() if ".dist-info/" not in name} == {"eco2"}
    assert "pulumi-aws" not in package.run_shell(f"uv pip freeze --python={python}").stdout


def test_documented_modules_run_from_the_package(package: Package, python: Path) -> None:
    assert package.run_shell(f"{python} -m eco2 --version").stdout == package.run_shell("eco2 --version").stdout
    for module in ("eco2.infra.manifests", "eco2.infra.restore"):
        assert package.run_shell(f"{python} -m {module} --help").stdout.startswith(f"usage: python -m {module} ")


def test_wheel_has_the_sample_photos_and_no_tests(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        assert not [name for name in archive.namelist() if re.search(r"(^|/)(tests/|test_|conftest)", name)]
        for photo in (PHOTO, DOCTORS_PHOTO):
            assert archive.read(f"eco2/{photo.relative_to(ROOT)}") == photo.read_bytes()


@pytest.mark.long
def test_wheel_contains_every_command_import(package: Package, python: Path) -> None:
    """Commands import their modules only when they run, and most need a lab or a cluster to run."""
    sources = "".join(file.read_text() for file in ROOT.glob("eco2/_cli/commands/*.py"))
    modules = set(re.findall(r"(?m)^ +from (\S+) import", sources))
    assert {"lab.chaos.command", "eco2._cli.doctor.command"} <= modules
    first = "import sys, eco2._base.paths as paths; paths.prefer_own_packages()"
    with_extras = {"lab.chaos.command", "lab.builder.sbom"}
    extras = f"lab.extras.load_extras(); import {', '.join(with_extras)}"
    one_copy = 'assert not {"eco2.app", "eco2.infra", "eco2.policies"} & sys.modules.keys()'
    package.run_shell(f"{python} -c '{first}; import {', '.join(modules - with_extras)}; {extras}; {one_copy}'")
    installed = package.run_shell(f"uv pip freeze --python={python}").stdout
    assert not re.findall("cyclonedx|psycopg|pulumi-policy|redis", installed)


def test_help_leads_to_the_installed_manual(package: Package) -> None:
    manual = Path(package.run_shell("eco2 --help").stdout.splitlines()[-1].strip()).parent
    assert manual.is_relative_to(package.environment.resolve())
    for page in (ROOT / "CHANGELOG.md", *ROOT.glob("docs/**/*.md")):
        assert (manual.parent / page.relative_to(ROOT)).read_bytes() == page.read_bytes()


def test_dir_lists_the_components(package: Package, python: Path) -> None:
    names = package.run_shell(f"{python} -c 'import eco2; print(*dir(eco2))'").stdout.split()
    assert {"CeleryApp", "RabbitMQ", "cluster_from_config"} <= set(names)
    assert "os" not in names


@pytest.mark.long
def test_chaos_command_accepts_options(package: Package) -> None:
    assert (
        "no such fault: none; choose from redis-" in package.run_shell("eco2 lab chaos --only none", check=False).stderr
    )


def test_new_projects_import_only_eco2(package: Package, python: Path, tmp_path: Path) -> None:
    for name in ("app", "infra", "lab", "policies"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('the user\\'s module was imported')")
    for example in EXAMPLES:
        package.run_shell(f"PYTHONPATH=. eco2 init {example} --example {example}", str(tmp_path))
    programs = "".join(file.read_text() for file in tmp_path.glob("*/*/__main__.py"))
    # The example `queues` has the module plain_kubernetes beside its program.
    imports = re.findall(r"(?m)^from (?!plain_kubernetes ).*$", programs)
    assert {line.split()[1].partition(".")[0] for line in imports} == {"eco2"}
    (tmp_path / "imports.py").write_text("\n".join(imports))
    package.run_shell(f"{python} imports.py", str(tmp_path))


def test_pin_writes_into_the_projects_stack_file(package: Package, python: Path) -> None:
    package.run_shell("eco2 init pinned --example celery")
    folder = package.folder / "pinned"
    (folder / "operator.yml").write_text("kind: Namespace\n")
    with (folder / "Pulumi.dev.yaml").open("a") as file:
        file.writelines(
            f"  eco2:{operator}OperatorManifest: operator.yml\n" for operator in ("cluster", "topology", "prometheus")
        )
    package.run_shell(f"{python} -m eco2.infra.manifests pin --stack dev", "pinned")
    assert (folder / "Pulumi.dev.yaml").read_text().count(sha256(b"kind: Namespace\n").hexdigest()) == 2


@pytest.mark.long
def test_mypy_sees_the_types_of_arguments(package: Package, python: Path, tmp_path: Path) -> None:
    (tmp_path / "program.py").write_text('from eco2 import RabbitMQ, Worker\n\nRabbitMQ("mq", replicas=Worker())\n')
    mypy = f"{ROOT}/.venv/bin/mypy --strict --python-executable={python} program.py"
    output = package.run_shell(mypy, str(tmp_path), check=False).stdout
    assert 'Argument "replicas" to "RabbitMQ" has incompatible type "Worker"; expected "int"' in output
    assert "Found 1 error" in output


@pytest.mark.long
def test_editable_install_has_the_same_names(tmp_path: Path) -> None:
    package = Package(tmp_path, f"--editable={ROOT}")
    result = package.run_shell(
        "python -c 'import eco2.infra.config.settings, inspect; print(inspect.getfile(eco2.CeleryApp))'"
    )
    assert Path(result.stdout.strip()).is_relative_to(ROOT / "infra")
    package.run_shell("eco2 init shop --example celery")
    assert_passes_the_policies(package.run_shell("eco2 preview", "shop").stdout)
