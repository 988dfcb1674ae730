"""Compares the CPU time of malformed and ordinary input, for each parser of the API and of authz.

Every input has the largest size that the gateway lets through. The run fails if a malformed one costs more than ten
times as much as the most expensive ordinary one.
"""

import argparse
import sys
import warnings

from tests.bench.parsers import photos, requests, tokens
from tests.bench.parsers.measuring import Subject
from tests.bench.parsers.server import run_api

RATIO_MAX = 10


def report(name: str, subject: Subject) -> float:
    """Prints the cost of each input, and returns the worst ratio."""
    sys.stdout.write(f"{name}\n")
    ordinary = {shape: subject.measure(data) for shape, data in subject.ordinary.items()}
    baseline = max(cost.seconds for cost in ordinary.values())
    for shape, cost in ordinary.items():
        sys.stdout.write(f"  {cost.seconds * 1000:9.2f} ms  ordinary  {shape}: {cost.outcome}\n")
    ratios = []
    for shape, data in subject.malformed.items():
        cost = subject.measure(data)
        ratios.append(cost.seconds / baseline)
        sys.stdout.write(f"  {cost.seconds * 1000:9.2f} ms  {ratios[-1]:7.1f}x  {shape}: {cost.outcome}\n")
        sys.stdout.flush()
    return max(ratios)


def main() -> None:
    # Pillow warns about each broken EXIF entry.
    warnings.simplefilter("ignore")
    with run_api() as api:
        subjects = {
            "form": lambda: requests.form_bodies(api),
            "form-headers": lambda: requests.form_headers(api),
            "json": lambda: requests.json_documents(api),
            "headers": lambda: requests.headers(api),
            "url": lambda: requests.urls(api),
            "search": lambda: requests.search_texts(api),
            "token": tokens.tokens,
            "photo": photos.photos,
        }
        parser = argparse.ArgumentParser(prog="python -m tests.bench.parsers", description=__doc__)
        parser.add_argument("--only", nargs="+", choices=subjects, default=subjects, help="default: all parsers")
        worst = {name: report(name, subjects[name]()) for name in parser.parse_args().only}
    sys.stdout.write(f"Worst ratios: {', '.join(f'{name} {ratio:.1f}' for name, ratio in worst.items())}\n")
    sys.exit(max(worst.values()) > RATIO_MAX)


if __name__ == "__main__":
    main()
