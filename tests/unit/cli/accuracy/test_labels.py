import csv
import unicodedata

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._base.errors import CliError
from eco2._cli.accuracy.labels import read_labels

KNOWN = ("금속류", "종이")


@settings(derandomize=True, deadline=None, max_examples=60)
@given(
    name=st.text("a캔,;\"' ", max_size=6).map("p{}.jpg".format),
    delimiter=st.sampled_from(",;\t"),
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "cp949"]),
    end=st.sampled_from(["\n", "\r\n", "\r"]),
    title=st.sampled_from([[], [["내 사진"], []]]),
)
def test_label_table_accepts_any_encoding(tmp_path_factory, name, delimiter, encoding, end, title):
    folder = tmp_path_factory.mktemp("photos")
    (folder / name).touch()
    rows = [*title, ["note", "Accepted ", "File"], ["", "재활용폐기물_금속류 | 종이", f".\\{name}"], ["", "", ""]]
    with (folder / "labels.csv").open("w", encoding=encoding, newline="") as file:
        csv.writer(file, delimiter=delimiter, lineterminator=end).writerows(rows)
    assert read_labels(folder, KNOWN) == {folder / name: KNOWN}


def test_macos_nfd_folder_names_are_labels(tmp_path):
    cans = tmp_path / unicodedata.normalize("NFD", "금속류")
    cans.mkdir()
    for name in ("IMG_1.HEIC", "._IMG_1.HEIC", "IMG_1.MOV", ".DS_Store"):
        (cans / name).touch()
    assert read_labels(tmp_path, KNOWN) == {cans / "IMG_1.HEIC": ("금속류",)}


@pytest.mark.parametrize(
    ("table", "cause"),
    [
        (None, "a.jpg has no label"),
        ("a.jpg,종이", "no line names the columns"),
        ("file,accepted", "no labelled photos"),
        ("file,accepted\na.jpg,paper", "line 2: 'paper' is not a category. Valid categories: 금속류, 종이"),
        ("file,accepted\nb.jpg,종이", "line 2: there is no file 'b.jpg'"),
        ("file,accepted\na.jpg,종이\na.jpg,금속류", "line 3: a.jpg already has another label"),
    ],
)
def test_label_error_names_location(tmp_path, table, cause):
    (tmp_path / "a.jpg").touch()
    if table:
        (tmp_path / "labels.csv").write_text(table)
    with pytest.raises(CliError, match=cause):
        read_labels(tmp_path, KNOWN)


def test_links_are_followed_and_thumbnails_are_skipped(tmp_path):
    elsewhere = tmp_path / "elsewhere"
    folder = tmp_path / "photos"
    (elsewhere / "@eaDir" / "a.jpg").mkdir(parents=True)
    (elsewhere / "@eaDir" / "a.jpg" / "SYNOPHOTO_THUMB_M.jpg").touch()
    (elsewhere / "a.jpg").touch()
    (elsewhere / "loop").symlink_to(elsewhere)
    folder.mkdir()
    (folder / "종이").symlink_to(elsewhere)
    assert read_labels(folder, KNOWN) == {folder / "종이" / "a.jpg": ("종이",)}

    (folder / "금속류").symlink_to(tmp_path / "unmounted")
    with pytest.raises(CliError, match="금속류 is a broken link"):
        read_labels(folder, KNOWN)
