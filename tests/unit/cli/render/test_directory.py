from pathlib import Path

import pytest
import yaml

from eco2._base.errors import CliError
from eco2._cli.render.directory import LISTING, as_yaml, file_name, sync_directory


def contents(directory: Path) -> dict[str, str]:
    return {
        str(file.relative_to(directory)): file.read_text()
        for file in directory.rglob("*")
        if file.is_file() and file.name != LISTING
    }


def test_yaml_output_ignores_key_order() -> None:
    first = {"kind": "Pod", "spec": {"b": 1, "a": [{"d": 1, "c": 2}]}, "apiVersion": "v1", "metadata": {"name": "x"}}
    other = {"spec": {"a": [{"c": 2, "d": 1}], "b": 1}, "metadata": {"name": "x"}, "apiVersion": "v1", "kind": "Pod"}
    assert as_yaml(first) == as_yaml(other)
    assert as_yaml(first).startswith("apiVersion: v1\nkind: Pod\nmetadata:\n")


@pytest.mark.parametrize("text", ["1e3", "0o14", "123e45", "yes", "=", "~", "a\nb\n", "한국어", "1_000", "-5"])
def test_ambiguous_yaml_strings_are_quoted(text: str) -> None:
    written = as_yaml({"a": text})
    assert yaml.safe_load(written) == {"a": text}
    if text[0].isdigit():
        assert "'" in written, "a string that YAML 1.2 reads as a number is not quoted"


def test_file_is_named_by_wave_kind_namespace_and_name() -> None:
    content = {"kind": "ClusterRole", "metadata": {"name": "system:Reader"}}
    assert file_name(content, 3) == "wave-03/clusterrole.system-reader.yaml"
    content = {"kind": "Deployment", "metadata": {"name": "scan-api", "namespace": "scan"}}
    assert file_name(content, 12) == "wave-12/deployment.scan.scan-api.yaml"


def test_stale_files_are_removed_and_user_files_kept(tmp_path: Path) -> None:
    sync_directory(tmp_path, {"wave-00/a.yaml": "a", "wave-01/b.yaml": "b", "wave-02/c.yaml": "c"})
    (tmp_path / "kustomization.yaml").write_text("mine")
    (tmp_path / "wave-02" / "note").write_text("mine")
    sync_directory(tmp_path, {"wave-00/a.yaml": "new"})
    assert contents(tmp_path) == {"wave-00/a.yaml": "new", "kustomization.yaml": "mine", "wave-02/note": "mine"}
    assert not (tmp_path / "wave-01").exists()


def test_foreign_directory_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").write_text("mine")
    with pytest.raises(CliError, match="was not made by this command"):
        sync_directory(tmp_path, {"a.yaml": "a"})
    assert contents(tmp_path) == {"thesis.txt": "mine"}


def test_user_file_is_not_overwritten(tmp_path: Path) -> None:
    sync_directory(tmp_path, {"a.yaml": "a"})
    (tmp_path / "b.yaml").write_text("mine")
    with pytest.raises(CliError, match=r"b\.yaml would be overwritten"):
        sync_directory(tmp_path, {"a.yaml": "new", "b.yaml": "b"})
    assert contents(tmp_path) == {"a.yaml": "a", "b.yaml": "mine"}


def test_path_traversal_in_listing_deletes_nothing(tmp_path: Path) -> None:
    outside = tmp_path / "precious"
    outside.write_text("mine")
    out = tmp_path / "out"
    sync_directory(out, {"a.yaml": "a"})
    (out / LISTING).write_text("../precious\n")
    with pytest.raises(CliError, match=r"\.\./precious"):
        sync_directory(out, {"a.yaml": "a"})
    assert outside.exists()


def test_new_directory_is_made_with_its_parents(tmp_path: Path) -> None:
    sync_directory(tmp_path / "a" / "b", {"x.yaml": "x"})
    assert contents(tmp_path) == {"a/b/x.yaml": "x"}
