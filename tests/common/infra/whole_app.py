"""Records a Celery app with a web process, a migration and stores."""

import functools
from typing import Any

from eco2 import (
    Beat,
    Flower,
    PostgreSQL,
    Redis,
    Web,
)

from tests.common.infra.celery_app import NAME, app
from tests.common.recording import RecordedResource, Recording, record

GUNICORN = ["gunicorn", "shop.wsgi"]
MIGRATE = ["python", "manage.py", "migrate"]
DEPLOYMENTS = ("shop-worker-default", "shop-beat", "shop-web", "shop-flower")


def database(**arguments: Any) -> PostgreSQL:
    return PostgreSQL("db", **{"instances": 1, "install_operator": False, **arguments})


def record_full_app(**arguments: Any) -> Recording:
    def program() -> None:
        uses = {"DATABASE_URL": database(), "REDIS_URL": Redis("cache")}
        parts = {"web": Web(GUNICORN, replicas=2), "migrate": MIGRATE, "beat": Beat(), "flower": Flower()}
        app(uses=uses, generated_secrets=["SECRET_KEY"], **parts | arguments)

    return record(program)


shop = functools.cache(record_full_app)


def workload(stack: Recording, name: str) -> RecordedResource:
    return stack.one("Deployment" if name in DEPLOYMENTS else "Job", name)


def pod(stack: Recording, name: str) -> dict[str, Any]:
    return dict(workload(stack, name).spec["template"]["spec"])


def container(stack: Recording, name: str) -> dict[str, Any]:
    [only] = pod(stack, name)["containers"]
    return dict(only)


def peers(stack: Recording, namespace: str, labels: dict[str, str], direction: str, port: int) -> set[str]:
    """Returns the components, namespaces or CIDRs that the policies for ``labels`` allow on a port."""

    def called(peer: dict[str, Any]) -> str:
        if "ipBlock" in peer:
            return str(peer["ipBlock"]["cidr"])
        namespace = peer["namespaceSelector"].get("matchLabels", {}).get(NAME, "every namespace")
        peer_labels = peer.get("podSelector", {}).get("matchLabels", {})
        return str(peer_labels.get("app.kubernetes.io/component", namespace) if namespace == "shop" else namespace)

    return {
        called(peer)
        for policy in stack.of_kind("NetworkPolicy")
        if policy.metadata["namespace"] == namespace
        if policy.spec["podSelector"].get("matchLabels", {}).items() <= labels.items()
        for rule in policy.spec.get(direction, ())
        if port in (entry["port"] for entry in rule["ports"])
        for peer in rule["to" if direction == "egress" else "from"]
    }
