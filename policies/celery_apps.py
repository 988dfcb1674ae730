"""Recognises the objects of a ``CeleryApp`` (infra/library/celery), whatever the app's name is."""

import re
from collections.abc import Mapping

TASKS = "celery.tasks"
"""The exchange of its tasks."""
LONGEST_TASK = "eco2.dev/longest-task-seconds"
"""Annotation of its workers' Deployments."""
NODE_GROUP = "eco2.dev/node-group"
"""Label of pods that share a ReadWriteOnce volume, and therefore a node."""
ACME_SOLVER = "acme.cert-manager.io/http01-solver"
"""Label of the pods that cert-manager starts in its namespace, to get a certificate for its Ingress."""
APP = "app.kubernetes.io/name"
COMPONENT = "app.kubernetes.io/component"


def celery_process(labels: Mapping[str, str]) -> str:
    """Returns ``worker``, ``beat``, ``web``, ``flower``, ``migrate`` or ``exec`` for a pod's labels, or else ``""``."""
    app = re.escape(str(labels.get(APP)))
    found = re.fullmatch(rf"{app}-(?:(worker)-.+|(beat|web|flower|migrate|exec))", str(labels.get(COMPONENT)))
    return str(found[1] or found[2]) if found else ""
