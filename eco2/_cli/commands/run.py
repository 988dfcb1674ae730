"""Start the application in containers, without Kubernetes.

The API and the web page listen on port 8000, or on API_PORT. Scans use the built-in model, which needs no key.
MODEL=stand-in selects a mock model instead. Set these variables in the environment or in `.env`, where the first run
also stores its passwords.
"""

from argparse import Namespace

from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.containers.application import start_application

    start_application(checkout)
