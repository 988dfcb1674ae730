"""The shapes of HTTP requests. Their heads fit the gateway's limits of 32 KB and 100 headers."""

import json
import random
from io import BytesIO
from urllib.parse import quote

from PIL import Image

from app.gateway.public import HEAD_KILOBYTES
from app.rules.catalogue import ITEMS
from tests.bench.parsers.measuring import Subject, fill
from tests.bench.parsers.server import Api

HEAD = HEAD_KILOBYTES * 1024 - 1024
PHOTO = 10 * 1024 * 1024
JSON = 16 * 1024
PART_HEADER = 4096
SIZES = (200, 500, 1000, 2000, 4000, 8000, HEAD)
"""A shape costs the most just below a limit, so shapes are tried in several sizes."""

FORM = "multipart/form-data; boundary=B"
SCAN = "/task/5f0c7c1e-0000-4000-8000-000000000000"
URL = "https://example.com/a.jpg"
COOKIES = ["Cookie: " + fill("session=0123456789abcdef0123456789abcdef; ", HEAD - 2000)]
BROWSER = [f"Sec-Ch-Hint-{number}: ?1" for number in range(20)]


def get(target: str, *lines: str) -> bytes:
    return "\r\n".join([f"GET {target} HTTP/1.1", "Host: api", *lines, "", ""]).encode("latin-1")


def post(content_type: str, body: bytes, *lines: str) -> bytes:
    lines = (*lines, "X-User-ID: u1", f"Content-Type: {content_type}", f"Content-Length: {len(body)}")
    return b"POST" + get("/classify/async", *lines).removeprefix(b"GET") + body


def part(name: str, data: bytes, *lines: str, parameters: str = "", boundary: str = "B") -> bytes:
    head = [f"--{boundary}", f'Content-Disposition: form-data; name="{name}"{parameters}', *lines, "", ""]
    return "\r\n".join(head).encode() + data + b"\r\n"


def photo_form(data: bytes, boundary: str = "B") -> bytes:
    body = part("image", data, boundary=boundary) + f"--{boundary}--\r\n".encode()
    return post(f"multipart/form-data; boundary={boundary}", body)


def form_bodies(api: Api) -> Subject:
    noise = random.Random(0).randbytes(PHOTO)
    malformed = {
        "padding after a boundary": post(FORM, b"--B" + fill(b" ", PHOTO)),
        "padding after a photo": post(FORM, part("image", b"x") + b"--B" + fill(b" \t", PHOTO)),
        "an epilogue": post(FORM, part("image", b"x") + fill(b"--B--\r\n", PHOTO)),
        "many parts": post(FORM, fill(part("user_input", b""), PHOTO)),
        "many headers": post(FORM, b"--B\r\n" + fill(b"a: b\r\n", PHOTO)),
        "a long header name": post(FORM, b"--B\r\n" + fill(b"a", PHOTO)),
        "spaces before a header's value": post(FORM, b"--B\r\na:" + fill(b" ", PHOTO)),
        "a long text": post(FORM, part("user_input", fill(b"\r\n--Bx", PHOTO))),
    }
    for pattern in (b"\r\n--Bx", b"\r\n--B-", b"\r\n--B\r", b"\r\n--B-x", b"\r\n--", b"\r\n", b"\r", b"\n", b"-"):
        malformed[f"a photo of {pattern!r}"] = photo_form(fill(pattern, PHOTO))
        malformed[f"a preamble of {pattern!r}"] = post(FORM, fill(pattern, PHOTO))
    for boundary in ("-", "-" * 70, "-" * 250, "ab" * 35):
        delimiter = f"\r\n--{boundary}".encode()
        for name, pattern in {"itself": delimiter[2:], "a prefix": delimiter[:-1], "more": delimiter + b"x"}.items():
            shape = f"a photo that repeats {name} of the boundary {boundary[:4]} ({len(boundary)})"
            malformed[shape] = photo_form(fill(pattern, PHOTO), boundary)
    ordinary = {"a browser's": photo_form(noise, "----WebKitFormBoundary7MA4YWxkTrZu0gW"), "short": photo_form(noise)}
    return Subject(api.send, api.loop_seconds, ordinary, malformed)


def form_headers(api: Api) -> Subject:
    file = BytesIO()
    Image.new("RGB", (8, 8)).save(file, "PNG")
    name = f'; filename="{"사진" * 40}.png"'
    photo = part("image", file.getvalue(), "Content-Type: image/png", parameters=name) + b"--B--\r\n"
    texts = part("user_input", "뚜껑은요?".encode() * 100) + part("language", b"ko")
    malformed = {}
    for start, pattern in (('; a="', ";"), ("", ";"), ("", ";a=b"), ("", ";a*0*=%41"), ("; a=", '\\"'), ("", '";')):
        for size in (250, 500, 1000, PART_HEADER - 100, HEAD):
            junk = start + fill(pattern, size)
            malformed[f"Content-Type with {size} of {start}{pattern}"] = post(FORM + junk, photo)
            if size < PART_HEADER:
                lines = [f"Content-Type: text/plain{junk}"] * 7
                parts = part("user_input", b"\xff", *lines, parameters=junk) * 5
                malformed[f"part headers with {size} of {start}{pattern}"] = post(FORM + junk, parts + photo)
    malformed["continued and plain parameters"] = post(FORM + "; a*=b; a*0=c", photo)
    malformed["spaces before values"] = post(FORM, part("user_input", b"", *["a:" + " " * PART_HEADER] * 7) * 5 + photo)
    malformed["long names"] = post(FORM, part("user_input", b"", *["a" * PART_HEADER + ":"] * 7) * 5 + photo)
    malformed["a long language"] = post(FORM, part("language", b"en" + fill(b"-a", 8000) + b"!") + photo)
    ordinary = {"a form with cookies": post(FORM, texts + photo, *BROWSER, *COOKIES)}
    return Subject(api.send, api.loop_seconds, ordinary, malformed)


def json_documents(api: Api) -> Subject:
    def with_url(**fields: object) -> str:
        return json.dumps({"image_url": URL, **fields}, ensure_ascii=False, separators=(",", ":"))

    long_url = f"https://example.com/{quote('사진' * 110)}"
    document = json.dumps({"image_url": long_url, "callback_url": long_url, "user_input": "뚜껑은요?" * 100}, indent=2)
    han = "".join(map(chr, range(0x4E00, 0x4E00 + 2000)))
    room = JSON - 100
    malformed = {
        "unknown fields": with_url(**dict.fromkeys(han[: room // 8], 0)),
        "a long unknown field": with_url(**{"a" * room: 0}),
        "repeated fields": "{" + fill('"":0,', room) + '"":0}',
        "deep arrays": fill("[", room),
        "deep objects": fill('{"":', room),
        "nested arrays": "[" + fill("[" * 200 + "]" * 200 + ",", room) + "0]",
        "a long language": with_url(language="en" + fill("-a", room) + "!"),
        "escapes": '"' + fill("\\ud83d", room) + '"',
    }
    for value in ("0", "{}", "1e308", "1e-320", "9" * 4300, "0." + "1" * 4000, "NaN"):
        malformed[f"an array of {value[:8]}"] = '{"image_url":[' + fill(value + ",", room) + "0]}"
    hosts = {
        "many different characters": han,
        "labels of different characters": fill(han[:15] + ".", 2000),
        "ligatures that expand": "\ufdfa" * 2000,
        "combining marks": "a" + fill("\u0301\u0323", 2000),
        "punycode": "xn--" + fill("9z", 2000),
        "labels": fill("a.", 2000) + "com",
        "percent signs": fill("%41", 2000),
        "digits": fill("1", 2000),
        "colons": "[" + fill(":", 2000) + "]",
    }
    for name, host in hosts.items():
        malformed[f"hosts of {name}"] = with_url(image_url=f"https://{host}.com", callback_url=f"https://{host}.com")
    for pattern in ("../", "%2e/", "가", "@"):
        url = "https://example.com/" + fill(pattern, 2000)
        malformed[f"paths of {pattern}"] = with_url(image_url=url, callback_url=url)
    requests = {shape: post("application/json", text.encode()) for shape, text in malformed.items()}
    ordinary = {"all fields": post("application/json", document.ljust(JSON).encode(), *BROWSER)}
    return Subject(api.send, api.all_seconds, ordinary, requests)


def headers(api: Api) -> Subject:
    routes = {
        "Accept-Language": ("/", [",", "en;q=0.5,", "a-", " ", ";"]),
        "Cookie": ("/items/lipstick", [";", "a=b;", 'a="\\042";', "="]),
        "X-User-ID": ("/me", ["a", "\xff", "\xea\xb0\x80"]),
        "Last-Event-ID": (f"{SCAN}/events", ["9"]),
        "Host": ("/web/ko.js", ["a.", ":", "["]),
        "If-None-Match": ("/web/ko.js", [",", 'W/"a",']),
        "If-Modified-Since": ("/web/ko.js", ["1 ", ",", ":"]),
        "Range": ("/web/ko.js", ["bytes=0-0,", "bytes=,"]),
        "Connection": ("/features", ["a,"]),
    }
    malformed = {}
    for name, (route, patterns) in routes.items():
        for pattern in patterns:
            malformed[f"{name} of {pattern!r}"] = get(route, f"{name}: x{fill(pattern, HEAD)}x")
        malformed[f"95 lines of {name}"] = get(route, *[f"{name}: {fill(patterns[0], HEAD // 95 - 20)}"] * 95)
    body = json.dumps({"image_url": URL}).encode()
    parent = f"00-{'1' * 32}-{'1' * 16}-01"
    for line in (f"traceparent: {parent}-", "traceparent: 0", "Idempotency-Key: a", "baggage: a", "tracestate: a"):
        for pattern in (" ", "-", "a=b,"):
            malformed[f"{line[:16]} with {pattern!r}"] = post("application/json", body, f"{line}{fill(pattern, HEAD)}!")
    ordinary = {
        route: get(route, "X-User-ID: u1", "Accept-Language: ko-KR,ko;q=0.9,en;q=0.8", *BROWSER, *COOKIES)
        for route, _ in routes.values()
    }
    return Subject(api.send, api.all_seconds, ordinary, malformed)


def urls(api: Api) -> Subject:
    shapes = {
        "/items/lipstick?": ["&", "a&", "name=a&", "%", "%ff", "%41&", "+"],
        "/items/lipstick?language=": ["a-"],
        "/items/lipstick?case=": ["9"],
        "/items/": ["%", "%ff", "a/"],
        "/task/": ["a/", "%2F"],
        "/web/": ["a/", "../", "./", "a/../", "%"],
    }
    malformed = {
        f"{start} with {size} of {pattern}": get(start + fill(pattern, size))
        for start, patterns in shapes.items()
        for pattern in patterns
        for size in SIZES
    }
    distinct = "&".join(f"{number:x}" for number in range(HEAD // 4))
    malformed |= {f"{size} of different names": get(f"/items/lipstick?{distinct[:size]}") for size in SIZES}
    ordinary = {
        "a link with tracking": get(f"/?utm_campaign={quote('분리배출' * 50)}&fbclid={'a' * 160}", *BROWSER, *COOKIES),
        "an item with a name": get(f"/items/lipstick?name={quote('가' * 100)}&language=ko", *BROWSER, *COOKIES),
    }
    return Subject(api.send, api.all_seconds, ordinary, malformed)


def search_texts(api: Api) -> Subject:
    def search(text: str) -> bytes:
        return get(f"/items?q={quote(text[:100])}")

    ordinary = {
        "a Korean question": "이사하면서 나온 깨진 유리컵하고 다 쓴 건전지, 오래된 프라이팬은 어떻게 버리나요? " * 3,
        "an English question": "How do I throw away a broken glass cup, old batteries and a frying pan? " * 2,
        "a list of names": " ".join(item.label("ko") for item in list(ITEMS.values())[::9]),
    }
    patterns = [
        "a",
        "a ",
        "ㄱ",
        "ㄱ ",
        "가",
        "가 ",
        "\ufdfa",
        "\u3316",
        "\u0301",
        "(",
        ", ",
        "rk",
        "깨진 ",
        "broken ",
        "병 ",
    ]
    malformed = {f"repeated {pattern!a}": fill(pattern, 100) for pattern in patterns}
    generator = random.Random(0)
    alphabets = {"syllables": range(0xAC00, 0xD7A4), "letters": range(97, 123), "squared words": range(0x3300, 0x3400)}
    for name, codes in alphabets.items():
        for length in (1, 2, 4, 100):
            words = ("".join(map(chr, generator.choices(codes, k=length))) for _ in range(100))
            malformed[f"random {name} in words of {length}"] = " ".join(words)
    return Subject(
        api.send,
        api.all_seconds,
        {shape: search(text) for shape, text in ordinary.items()},
        {shape: search(text) for shape, text in malformed.items()},
    )
