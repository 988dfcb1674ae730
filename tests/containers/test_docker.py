"""`make run` on a real Docker engine, as a user who is not root, from a clone with `umask 027` and `core.autocrlf`."""

import json
import shutil
from collections.abc import Callable, Iterator

import pytest

from eco2._base.processes import run
from infra.library.rabbitmq.versions import NEWEST_IMAGE, choose_image
from tests.common import manual
from tests.common.clients import ROOT, wait_for
from tests.common.releases import LAST_RELEASE
from tests.containers.support.checkouts import NO_PROXY_THERE
from tests.containers.support.docker_engine import WEIGHTS, Docker, read_official_images, running_docker
from tests.containers.support.live_edits import check_edit_and_recovery, make_dev

pytestmark = pytest.mark.privileged

Shell = Callable[..., str]
APP_IMAGE = "eco2-app:prebuilt"
WITHOUT_BUILD = f"MODEL=stand-in APP_IMAGE={APP_IMAGE} make run"
IN_FOREGROUND = "docker compose up"
CHARACTERS = "docker compose exec -T character python -m app.character.catalogue"


@pytest.fixture(scope="module")
def docker() -> Iterator[Docker]:
    """The user's home directory has a repository `origin` with this working tree, including uncommitted changes."""
    with running_docker() as engine:
        origin = engine.home / "origin"
        run(["git", "init", "--bare", origin])
        git = ["git", f"--git-dir={origin}", f"--work-tree={ROOT}", "-c", "user.name=test", "-c", "user.email=test"]
        run([*git, "add", "--all"])
        run([*git, "commit", "--no-gpg-sign", "--no-verify", "--message=test"])
        engine.give("origin")
        yield engine


@pytest.fixture
def shell(docker: Docker) -> Iterator[Shell]:
    """Provides a function that runs a command line in a fresh clone."""
    docker.run_shell("git clone --config core.autocrlf=true origin clone")
    yield lambda command, **options: docker.run_shell(f"cd clone; {command}", **options)
    docker.run_shell("make -C clone stop DATA=delete; rm -rf clone")


@pytest.fixture
def prebuilt_image(shell: Shell) -> None:
    shell(f"docker build --tag={APP_IMAGE} app")


def scan(shell: Shell, output_of_run: str) -> str:
    """The last line of `make run` is a command that scans a photo."""
    return shell(output_of_run.splitlines()[-1])


def read_broker_series(shell: Shell) -> str:
    return shell("docker compose exec -T rabbitmq printenv RABBITMQ_VERSION").rpartition(".")[0]


def test_readme_commands_print_the_answer_that_it_shows(shell: Shell) -> None:
    assert "join the group `docker`" in shell("make run", in_group=False, fails=True)

    session = manual.readme_session("make run") | manual.readme_session("make scan PHOTO=examples/photos/pan.jpg")
    start, scan_photo, stop = (command for command in session if command != "make test")
    assert shell(start).splitlines()[-2:] == ["API http://localhost:8000", scan_photo]
    assert "frying pan" in session[scan_photo]
    assert session[scan_photo].removesuffix("…\n") in shell(scan_photo)
    limits = shell("docker inspect --format='{{index .HostConfig.LogConfig.Config \"max-size\"}}' $(docker ps -aq)")
    assert set(limits.splitlines()) == {"10m"}
    assert NEWEST_IMAGE in shell("docker compose config --images")

    shell(stop)
    assert not shell("docker ps --all --quiet")
    assert "_postgres" in shell("docker volume ls --quiet")


@pytest.mark.long
@pytest.mark.usefixtures("prebuilt_image")
def test_broker_keeps_its_series_until_its_volume_is_deleted(shell: Shell) -> None:
    shell(f"RABBITMQ_IMAGE={choose_image([(4, 2)])} {WITHOUT_BUILD}")
    older = read_broker_series(shell)
    shell(WITHOUT_BUILD)
    assert read_broker_series(shell) == older

    shell(f"make stop DATA=delete; {WITHOUT_BUILD}")
    newer = read_broker_series(shell)
    assert newer != older
    assert NEWEST_IMAGE in shell("docker compose config --images")
    shell(f"sed -i /RABBITMQ_IMAGE/d .env; {WITHOUT_BUILD}")
    assert f"rabbitmq:{newer}." in shell("docker compose config --images")


@pytest.mark.long
def test_docker_compose_alone_starts_the_application_after_the_first_run(shell: Shell) -> None:
    output = shell("make run")
    shell("make stop")
    # The model would download its weights into this volume.
    shell(f"docker compose run --rm --no-deps -v ~/{WEIGHTS}:/cache model sh -c 'cp /cache/*.bin /weights'")
    shell(f"{IN_FOREGROUND} >/dev/null 2>&1 &")
    wait_for("the API", lambda: shell("curl -so /dev/null -w '%{http_code}' localhost:8000/ || true") == "200", 300)
    assert "This looks like a frying pan." in scan(shell, output)


@pytest.mark.long
@pytest.mark.parametrize("engine", ["docker", "rootless-podman"])
def test_make_dev_reloads_and_make_run_returns_to_the_image(docker: Docker, shell: Shell, engine: str) -> None:
    setup = docker.add_watcher_wheel()
    if engine != "docker":
        setup += f"; {docker.add_rootless_podman()}"

    def as_developer(command: str) -> str:
        return shell(f"{setup}; {command}", in_group=engine == "docker")

    try:
        with make_dev(as_developer) as session:
            check_edit_and_recovery(session)
        as_developer("git checkout app; make run MODEL=stand-in")
        as_developer("touch app/new.py; python3 -m eco2 compose exec -T scan-worker test ! -e app/new.py")
    finally:
        as_developer("make stop DATA=delete")


@pytest.mark.long
def test_rootless_podman_runs_updates_and_stops(docker: Docker, shell: Shell) -> None:
    without_docker = docker.add_rootless_podman()

    def rootless(command: str) -> str:
        return shell(f"{without_docker}; {command}", in_group=False)

    try:
        assert "This looks like a frying pan." in scan(rootless, rootless("make run"))
        assert len(rootless("make logs | head -1").splitlines()) == 1
        containers = rootless("podman ps --quiet --sort=id")
        rootless("make run")
        assert rootless("podman ps --quiet --sort=id") == containers

        rootless("touch app/new.py; make run; python3 -m eco2 compose exec -T scan-api ls app/new.py")
        assert "already have" in rootless("make scan PHOTO=- <examples/photos/pan.jpg")
    finally:
        rootless("make stop DATA=delete")
    assert not rootless("podman ps --all --quiet; podman volume ls --quiet")


@pytest.mark.long
@pytest.mark.parametrize("buildkit", [0, 1])
def test_images_for_clusters_build_with_either_builder(shell: Shell, buildkit: int) -> None:
    if buildkit and "buildx" in shell("DOCKER_BUILDKIT=1 docker build --help || true"):
        pytest.skip("this Docker client needs the buildx plugin for BuildKit")
    shell(f"printf 'FROM python:3.13\\nCOPY *.bin /weights/' | docker build --tag=with-weights --file=- ~/{WEIGHTS}")
    build = f"DOCKER_BUILDKIT={buildkit} docker build --tag=built"
    shell(f"{build} app; docker run --rm built python -m app.deadletters --help")
    shell(f"{build} --build-arg=BUILDER=with-weights --file=app/builtin_model/Dockerfile app")
    shell("docker run --rm built python -m app.builtin_model.weights /weights")


@pytest.mark.long
def test_crash_looping_container_fails_run_with_its_log(shell: Shell) -> None:
    broken = "$(find app -path '*/migrations/versions')/m9999_broken.py"
    shell(f"echo 'raise SystemExit(\"a broken migration\")' >{broken}")
    _, _, error = shell("MODEL=stand-in make run", fails=True).partition("error: ")
    assert "keep failing: character-migration" in error
    assert "a broken migration" in error

    assert "Reward: " in scan(shell, shell(f"rm {broken}; MODEL=stand-in make run"))


@pytest.mark.long
@pytest.mark.usefixtures("prebuilt_image")
def test_profile_services_start_and_stop_behind_proxy(shell: Shell) -> None:
    settings = json.dumps({"proxies": {"default": {"httpProxy": NO_PROXY_THERE}}})
    shell(f"cp -R ~/.docker .docker; echo '{settings}' >.docker/config.json")
    start = f"DOCKER_CONFIG=$PWD/.docker {WITHOUT_BUILD}"
    issuer = "AUTH_ISSUER=me AUTH_AUDIENCE=eco2 AUTH_JWKS_URI=http://localhost:9/keys"
    output = shell(f"{issuer} {start}", fails=True)
    assert "authz is ready" in output
    assert "cannot fetch the issuer's keys" in output

    assert "Reward: " in scan(shell, shell(start))
    assert NO_PROXY_THERE in shell("docker compose exec -T scan-worker printenv HTTP_PROXY")
    assert "authz" not in shell("docker ps --all")

    shell(f"APP_IMAGE={APP_IMAGE} COMPOSE_PROFILES=authz python3 -m eco2 compose create authz; make stop")
    assert not shell("docker ps --all --quiet")


@pytest.mark.long
@pytest.mark.usefixtures("prebuilt_image")
def test_upgrade_keeps_volume_data(docker: Docker, shell: Shell) -> None:
    shell("git rm -r --quiet .")
    shutil.copytree(LAST_RELEASE.root, docker.home / "clone", dirs_exist_ok=True)
    docker.give("clone")
    # This Docker has only today's images, and the wheels of today's lock file.
    for name, tag in read_official_images(LAST_RELEASE.root).items():
        shell(f"docker tag {read_official_images(ROOT)[name]} {tag}")
    # The last release gives a new volume this image.
    shell(f"docker tag {NEWEST_IMAGE} rabbitmq:4.3.8-management")
    shell("git checkout HEAD -- app/requirements.lock; chmod -R a+rX .")
    shell("MODEL=stand-in make run")
    redis = "docker compose exec -T redis sh -c 'REDISCLI_AUTH=$REDIS_PASSWORD redis-cli {}'"
    broker = "docker compose exec -T rabbitmq rabbitmqctl"
    shell(f"{CHARACTERS} add char-cup --name=Cup --type=cup --dialog=Hello")
    shell(f"{redis.format('set kept yes')}; {broker} add_vhost kept")

    shell("git reset --hard; git clean -d --force")
    assert "Reward: " in scan(shell, shell(WITHOUT_BUILD))
    assert "char-cup" in shell(f"{CHARACTERS} list")
    assert shell(redis.format("get kept")) == "yes\n"
    assert "kept" in shell(f"{broker} list_vhosts")
