"""Generates the Argo CD Application that syncs a rendered directory.

Argo CD before 3.1 does not wait for queues and users. After a sync has kept a protected queue that the files no longer
have, the Application stays ``OutOfSync``.
"""

import re
from pathlib import Path
from typing import Any

from eco2._base.processes import CommandError, run
from eco2._cli.render.objects import COMPARE_OPTIONS

APPLICATION = "argocd-application.yaml.example"
"""With this suffix, neither Argo CD nor `kubectl apply --recursive` takes the file for one of the stack's objects."""


def build_argocd_application(name: str, out: Path) -> dict[str, Any]:
    """Return the Application for the directory ``out``."""
    url, path = _find_git_location(out.resolve())
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Application",
        "metadata": {
            "name": re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-"),
            "namespace": "argocd",
            # Argo CD's own comparison takes the defaults in a StatefulSet's claim templates for changes.
            "annotations": {COMPARE_OPTIONS: "ServerSideDiff=true"},
        },
        "spec": {
            "project": "default",
            "source": {"repoURL": url, "path": path, "targetRevision": "HEAD", "directory": {"recurse": True}},
            "destination": {"server": "https://kubernetes.default.svc"},
            "syncPolicy": {
                "automated": {"prune": False},
                "syncOptions": [
                    # The CRDs are too large for client-side apply.
                    "ServerSideApply=true",
                    # The old pods need their users and queues until the new pods run.
                    "PruneLast=true",
                ],
                # A starting Prometheus counts as Degraded, which fails the sync.
                "retry": {"limit": 20, "backoff": {"duration": "10s", "factor": 2, "maxDuration": "1m"}},
            },
        },
    }


def _find_git_location(out: Path) -> tuple[str, str]:
    """Return the URL of the surrounding Git repository, without credentials, and the path in it, or placeholders."""
    existing = next(folder for folder in (out, *out.parents) if folder.is_dir())
    try:
        root = run(["git", "rev-parse", "--show-toplevel"], cwd=existing).strip()
        url = run(["git", "config", "remote.origin.url"], cwd=existing).strip()
    except (CommandError, OSError):
        return "REPOSITORY_URL", "PATH_IN_REPOSITORY"
    return re.sub(r"^(https?://)[^/]*@", r"\1", url), out.relative_to(root).as_posix()
