import tarfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from eco2._base.cache import Cache
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from lab.builder import debian, images
from lab.builder.archives import ImageConfig, write_archive, write_layer
from lab.builder.debian import Account, RootFileSystem
from lab.builder.dockerfiles import pip_settings
from lab.builder.images import BASES, IMAGES, RABBITMQ_UID, DebianImage, DockerfileImage, ProgramImage
from lab.builder.tools import ToolBuilder, list_all_tools, list_optional_tools


def test_images_are_listed_after_their_bases() -> None:
    tools = list_all_tools(Checkout.locate_current().tools) + list_optional_tools(
        Checkout.locate_current().optional_tools
    )
    programs = {program for tool in tools for program in tool.programs}
    seen: set[str] = set()
    for image in IMAGES:
        assert image.name not in seen
        if isinstance(image, DockerfileImage):
            assert seen >= set(image.bases.values())
            assert (Checkout.locate_current().root / image.context / "Dockerfile").is_file()
        if isinstance(image, ProgramImage):
            assert image.source in programs
        seen.add(image.name)
    assert seen >= BASES


def test_brokers_run_as_the_user_that_the_operator_expects() -> None:
    (image,) = (image for image in IMAGES if isinstance(image, DebianImage) and image.name == "rabbitmq")
    assert image.files.account == Account(name="rabbitmq", number=RABBITMQ_UID, home="/var/lib/rabbitmq")
    assert image.config.user == "999:999"


def test_postgres_binaries_are_on_path() -> None:
    (image,) = (image for image in IMAGES if isinstance(image, DebianImage) and image.name == "postgres")
    assert image.files.packages == ("postgresql-17",)
    assert "/usr/lib/postgresql/17/bin" in image.config.environment["PATH"].split(":"), (
        "PostgreSQL's programs are not on PATH"
    )


def test_package_list_changes_recipe() -> None:
    assert RootFileSystem(packages=("a",)).list_build_inputs() != RootFileSystem(packages=("b",)).list_build_inputs()


def test_image_archive_is_reproducible(tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_text("x")
    archives = []
    for name in ("1", "2"):
        write_layer({"/bin/program": program}, tmp_path / f"{name}.layer")
        write_archive(tmp_path / f"{name}.layer", ImageConfig(), "localhost/x:1", tmp_path / name)
        archives.append((tmp_path / name).read_bytes())
    assert archives[0] == archives[1]


def test_layer_holds_the_program_executable_and_a_writable_tmp(tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_text("x")
    write_layer({"/usr/bin/program": program}, tmp_path / "layer")
    with tarfile.open(tmp_path / "layer") as tar:
        assert tar.getmember("usr/bin/program").mode == 0o755
        assert tar.getmember("tmp").mode == 0o1777


def test_missing_debian_mirror_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(debian, "run", lambda command: "")
    with pytest.raises(CliError, match="found no Debian mirror"):
        debian.build_minimal(tmp_path / "layer")


def test_build_gets_the_machines_package_index() -> None:
    listing = "global.index-url='https://index/simple'\n:env:.timeout='180'\n:env:.find-links='/only/here'\n"
    settings = pip_settings(listing)
    assert "index-url = https://index/simple" in settings
    assert "timeout = 180" in settings
    assert "find-links" not in settings, "a host folder was passed to the build"


@pytest.fixture
def offer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Selects the next series with an empty cache, and returns a function that sets Debian's version."""
    monkeypatch.setattr(images, "get_cache_root", lambda: tmp_path)
    monkeypatch.setenv(images.SERIES_VARIABLE, images.NEXT)
    return lambda version: monkeypatch.setattr(debian, "_read_testing_policy", lambda _: f"  Candidate: {version}\n")


def find_broker_tag(cache: Path) -> str:
    with (
        closing(ToolBuilder(Cache(cache), [])) as tools,
        closing(images.ImageBuilder(Cache(cache), cache, tools, images.select_images(["rabbitmq"]))) as builder,
    ):
        return builder.reference("rabbitmq").rpartition(":")[2]


@pytest.mark.parametrize(("version", "series"), [("4.3.6-1", "4.3"), ("1:4.4.2+dfsg-1", "4.4")])
def test_next_series_follows_debian(offer: Callable[[str], None], tmp_path: Path, version: str, series: str) -> None:
    offer(version)
    assert images.get_selected_series() == series
    assert find_broker_tag(tmp_path).startswith(f"{series}-")


def test_cached_series_stays_until_a_later_one_is_built(
    offer: Callable[[str], None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def build_image() -> None:
        key = images._hash_next_broker(images.get_selected_series())
        Cache(tmp_path).ensure("images/rabbitmq-next", key, lambda _: None)

    offer("4.3.6-1")
    build_image()
    offer("4.4.2-1")
    assert find_broker_tag(tmp_path).startswith("4.3-")

    with monkeypatch.context() as patch:
        patch.setenv(images.SERIES_VARIABLE, "4.4")
        build_image()
    assert find_broker_tag(tmp_path).startswith("4.4-")


@pytest.mark.parametrize(
    ("candidate", "found"), [("4.5.0-1", "version 4.5.0"), ("4.30.1-1", "4.30"), ("(none)", "no version")]
)
def test_unknown_series_in_debian_is_reported(offer: Callable[[str], None], candidate: str, found: str) -> None:
    offer(candidate)
    with pytest.raises(debian.SeriesUnavailableError, match=f"has no rabbitmq-server 4.3 or 4.4: .*{found}"):
        images.get_selected_series()


@pytest.mark.parametrize(
    ("series", "name"), [("", "rabbitmq"), ("4.2", "rabbitmq"), ("4.3", "rabbitmq-next"), ("next", "rabbitmq-next")]
)
def test_selected_series_chooses_the_broker_image(monkeypatch: pytest.MonkeyPatch, series: str, name: str) -> None:
    monkeypatch.setenv(images.SERIES_VARIABLE, series)
    assert [image.name for image in images.select_images(["redis", "rabbitmq"])] == [name, "redis"]


def test_unknown_series_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(images.SERIES_VARIABLE, "5")
    with pytest.raises(CliError, match=r"no RabbitMQ 5: choose one of 4\.2, 4\.3"):
        images.select_images(["rabbitmq"])
