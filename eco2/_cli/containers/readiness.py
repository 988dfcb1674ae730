"""Waits until each of the application's services is ready: ``python readiness.py SECONDS URL...``

It runs inside one of the containers, where the services' hostnames resolve. It prints a line as each service becomes
ready. After the timeout, it prints the reasons to stderr and exits with 1. It uses only the standard library.
"""

import sys
import time
import urllib.error
import urllib.request
from urllib.parse import urlsplit

_PAUSE_SECONDS = 0.2
_ANSWER_SECONDS = 5
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
"""Engines pass their proxy settings to containers, but a proxy cannot resolve the services' hostnames."""


def find_unready_reason(url: str) -> str:
    """Returns why a service is not ready, or an empty string if it is ready."""
    try:
        with _DIRECT.open(url, timeout=_ANSWER_SECONDS):
            return ""
    except urllib.error.HTTPError as error:
        return error.read().decode(errors="replace")
    except OSError as error:
        return str(error)


def wait_until_ready(seconds: float, urls: list[str]) -> dict[str, str]:
    """Returns the reason for each URL that did not become ready in time."""
    started = time.monotonic()
    reasons = dict.fromkeys(urls, "")
    while reasons and time.monotonic() < started + seconds:
        for url in list(reasons):
            reasons[url] = find_unready_reason(url)
            if not reasons[url]:
                del reasons[url]
                sys.stdout.write(f"  {urlsplit(url).hostname} is ready after {time.monotonic() - started:.0f} s\n")
                sys.stdout.flush()
        time.sleep(_PAUSE_SECONDS)
    return reasons


if __name__ == "__main__":
    unready = wait_until_ready(float(sys.argv[1]), sys.argv[2:])
    for url, reason in unready.items():
        sys.stderr.write(f"{urlsplit(url).hostname} is not ready: {reason}\n")
    sys.exit(bool(unready))
