"""Tests photo forms as real clients send them. The part headers follow each client's source code."""

import asyncio
from collections.abc import AsyncIterator
from tempfile import SpooledTemporaryFile
from typing import BinaryIO, cast

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from app.api.form import TEXT, read_form
from app.domain.problem import Problem
from tests.common.app.fakes import Api
from tests.common.app.forms import PLAIN, part, png

QUESTION = "뚜껑은요?"
JAVA = "multipart/form-data; charset=ISO-8859-1; boundary=b"
"""Apache HttpClient 5 declares this charset regardless of the texts' encoding. Spring declares UTF-8."""


PROGRAMS = {
    "browsers": (
        PLAIN,
        'Content-Disposition: form-data; name="image"; filename="사진.png"\r\nContent-Type: image/png',
        'Content-Disposition: form-data; name="user_input"',
        QUESTION.encode(),
    ),
    "Apache HttpClient 5": (
        JAVA,
        'Content-Disposition: form-data; name="image"\r\nContent-Type: application/octet-stream',
        'Content-Disposition: form-data; name="user_input"\r\nContent-Type: text/plain; charset=UTF-8',
        QUESTION.encode(),
    ),
    ".NET": (
        'multipart/form-data; boundary="b"',
        "Content-Disposition: form-data; name=image",
        "Content-Type: text/plain; charset=utf-8\r\nContent-Disposition: form-data; name=user_input",
        QUESTION.encode(),
    ),
    ".NET with the encoding of Korean Windows": (
        'multipart/form-data; boundary="b"',
        "Content-Disposition: form-data; name=image; filename=a.png; filename*=utf-8''a.png",
        "Content-Type: text/plain; charset=ks_c_5601-1987\r\nContent-Disposition: form-data; name=user_input",
        QUESTION.encode("cp949"),
    ),
    "Flutter": (
        PLAIN,
        'content-disposition: form-data; name="image"\r\ncontent-type: image/png; filename="a.png"',
        'content-disposition: form-data; name="user_input"\r\n'
        "content-type: text/plain; charset=utf-8\r\ncontent-transfer-encoding: binary",
        QUESTION.encode(),
    ),
    "older requests": (
        PLAIN,
        "Content-Disposition: form-data; name=\"image\"; filename*=utf-8''%EC%82%AC%EC%A7%84.png",
        'Content-Disposition: form-data; name="user_input"',
        QUESTION.encode(),
    ),
}


@pytest.mark.parametrize("program", PROGRAMS)
def test_multipart_from_every_client_is_accepted(api: Api, program: str) -> None:
    content_type, photo_head, text_head, text = PROGRAMS[program]
    body = part(text_head, text) + part(photo_head, png()) + b"--b--\r\n"
    response = api.post(content=body, headers={"Content-Type": content_type})
    assert response.status_code == 202, response.text
    [scan] = api.scans.scans.values()
    assert (scan.user_input, scan.photo is not None) == (QUESTION, True)


def form_with_text(text: bytes, charset: str) -> bytes:
    """Returns a form whose text part declares ``charset``, unless that is empty."""
    _, photo_head, text_head, _ = PROGRAMS["browsers"]
    if charset:
        text_head += f"\r\nContent-Type: text/plain; charset={charset}"
    return part(text_head, text) + part(photo_head, png()) + b"--b--\r\n"


@pytest.mark.parametrize(
    ("charset", "text", "cause"),
    [
        ("", QUESTION.encode("cp949"), "it is not valid UTF-8"),
        ("", QUESTION.encode("utf-16"), "it is not valid UTF-8"),
        ("Shift_JIS", b"\x81", "it is not valid Shift_JIS"),
        *(
            (charset, b"caf\xe9", f"its charset '{charset}' is unknown")
            for charset in ("made-up", "base64", "unicode_escape", "punycode", "idna", "undefined", "utf-7")
        ),
    ],
)
def test_undecodable_field_is_refused(api: Api, charset: str, text: bytes, cause: str) -> None:
    response = api.post(content=form_with_text(text, charset), headers={"Content-Type": PLAIN})
    assert response.status_code == 422
    assert f"`user_input` cannot be read: {cause}." in response.json()["detail"]


@pytest.mark.parametrize(
    ("charset", "encoding", "text"),
    [
        ("UTF-8", "utf-8-sig", "café"),
        ("utf-16", "utf-16-le", "can"),
        ("ISO-8859-1", "latin-1", "café"),
        *(
            (wrong, "utf-8", "페트병 어떻게")
            for wrong in ("ISO-8859-1", "windows-1252", "US-ASCII", "EUC-KR", "made-up")
        ),
        ("x-windows-949", "cp949", "책"),
        ("ISO-8859-15", "iso8859-15", "5 €"),
        ("windows-1251", "cp1251", "банка"),
        ("Shift_JIS", "cp932", "空き缶①"),
        ("ISO-2022-JP", "iso2022-jp", "空き缶"),
        ("GB2312", "gbk", "易拉罐"),
        ("EUC-KR", "cp949", "똠얌"),
        ("windows-949", "cp949", QUESTION),
    ],
)
def test_field_is_decoded_with_charset_of_part_or_form(charset: str, encoding: str, text: str) -> None:
    encoded = text.encode(encoding)
    assert read(form_with_text(encoded, charset), content_type=JAVA)[1] == text
    assert read(form_with_text(encoded, ""), content_type=f"{PLAIN}; charset={charset}")[1] == text


def read(body: bytes, cuts: frozenset[int] = frozenset(), content_type: str = PLAIN) -> tuple[bytes, str | None]:
    """Parses a body that is split at ``cuts``, and returns its photo and text."""

    async def pieces() -> AsyncIterator[bytes]:
        ends = [*sorted(cut for cut in cuts if cut < len(body)), len(body)]
        for start, end in zip([0, *ends], ends, strict=False):
            yield body[start:end]

    with SpooledTemporaryFile(max_size=1000) as file:
        text = asyncio.run(read_form(content_type, pieces(), cast(BinaryIO, file))).get(TEXT)
        file.seek(0)
        return file.read(), text


LOOKS_LIKE_A_FORM = st.lists(st.sampled_from([b"\r", b"\n", b"-", b"b", b"--", b"\r\n--", b"\r\n", b":", b"x"])).map(
    b"".join
)
DATA = (LOOKS_LIKE_A_FORM | st.binary(max_size=60)).filter(lambda data: b"\r\n--b" not in b"\r\n" + data + b"\r\n")


@settings(max_examples=100, derandomize=True, deadline=None)
@given(before=DATA, photo=DATA, text=st.text(max_size=20), after=DATA, cuts=st.frozensets(st.integers(1, 250)))
def test_multipart_parses_any_content_and_chunking(
    before: bytes, photo: bytes, text: str, after: bytes, cuts: frozenset[int]
) -> None:
    written = text.replace("\r", " ").encode()
    parts = part("content-disposition: form-data; name=image", photo) + part(
        'Content-Disposition: form-data; name="user_input"', written
    )
    body = (before + b"\r\n" if before else b"") + parts + b"--b--\r\n" + after
    assert read(body, cuts) == (photo, written.decode())


@settings(max_examples=100, derandomize=True, deadline=None)
@given(body=LOOKS_LIKE_A_FORM, content_type=st.sampled_from([PLAIN, JAVA]) | st.text(max_size=30))
def test_malformed_multipart_is_rejected(body: bytes, content_type: str) -> None:
    with pytest.raises(Problem) as refused:
        read(body, frozenset(), content_type)
    assert refused.value.detail.endswith(".")


IMAGE = part("Content-Disposition: form-data; name=image", b"photo")


@pytest.mark.parametrize(
    ("content_type", "body", "message"),
    [
        pytest.param("multipart/form-data", IMAGE, "names no boundary", id="no boundary"),
        pytest.param("multipart/form-data; boundary=c", IMAGE, "is not in the body", id="another boundary"),
        pytest.param(PLAIN, part("Content-Type: image/png", b"x"), "has no name", id="no name"),
        pytest.param(PLAIN, IMAGE.replace(b"image\r", b"image"), "End each header line with CRLF", id="line feed"),
        pytest.param(PLAIN, IMAGE[:-2], "in the middle of its field `image`", id="cut off"),
        pytest.param(PLAIN, IMAGE + IMAGE, "more than one field `image`", id="two photos"),
        pytest.param(PLAIN, b"--b--\r\n", "needs a photo in its field `image`", id="empty"),
        pytest.param(
            PLAIN, part("Content-Disposition: form-data; name=file", b"x"), "Unknown form field 'file'", id="unknown"
        ),
    ],
)
def test_multipart_error_names_cause(content_type: str, body: bytes, message: str) -> None:
    with pytest.raises(Problem) as refused:
        read(body, content_type=content_type)
    assert message in refused.value.detail
