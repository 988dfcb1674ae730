"""Reattaches retained volumes to recreated brokers and databases, and restores the brokers' Secrets.

    python -m eco2.infra.restore save FILE     run this in advance; FILE contains secrets
    python -m eco2.infra.restore bind FILE     run this after the loss, while the namespaces exist and are empty
    pulumi up --refresh

You need kubectl and cluster-admin permissions. Volumes outlive their claims if the StorageClass has the reclaim policy
Retain, as gp3 does. The brokers' Secrets must be saved, because the volumes hold the default user's old password and
the operator would generate a new one. If the namespaces are gone too, first run `pulumi up --target '**::namespace*'`.

This cannot undo `pulumi destroy`, which deletes the queues before it deletes the brokers.
"""

import argparse
import json
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from eco2._base.console import say
from eco2._base.subprocesses import ProgramError, call_program

from .services.broker import CLUSTER
from .services.namespaces import POSTGRES, RABBITMQ, REDIS
from .services.postgres.move import CLUSTER as POSTGRES_CLUSTER

Object = dict[str, Any]

SECRETS = (f"{CLUSTER}-erlang-cookie", f"{CLUSTER}-default-user")
"""The cluster operator creates these Secrets only if they do not exist."""
KEEP_DATA = (RABBITMQ, REDIS, POSTGRES)
GONE_SECONDS = 120


class RestoreError(Exception):
    """The command stopped. It has made only the changes that it has printed."""


def portable(secret: Object) -> Object:
    """Returns a Secret without the metadata that is specific to its cluster."""
    metadata = {key: secret["metadata"].get(key) for key in ("name", "namespace", "labels")}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": secret["type"], "data": secret["data"]}


def left_behind(volumes: Iterable[Object], claims: Iterable[Object]) -> list[Object]:
    """Returns the volumes whose claim was in one of this stack's namespaces and no longer exists.

    A volume's phase is unreliable: it changes seconds after the claim is deleted, and ignores a recreated claim.
    """
    existing = {(claim["metadata"]["namespace"], claim["metadata"]["name"]) for claim in claims}
    former_claims = [(volume, volume["spec"].get("claimRef", {})) for volume in volumes]
    return [
        volume
        for volume, claim in former_claims
        if claim.get("namespace") in KEEP_DATA and (claim["namespace"], claim["name"]) not in existing
        # CloudNativePG would treat a claim without its metadata as new, and initialise an empty database on it.
        if not claim["name"].startswith(f"{POSTGRES_CLUSTER}-")
    ]


def newest(volumes: Iterable[Object]) -> list[Object]:
    """Returns the newest volume for each claim. Older volumes belong to earlier stacks."""
    by_claim: dict[tuple[str, str], Object] = {}
    for volume in sorted(volumes, key=lambda volume: str(volume["metadata"]["creationTimestamp"])):
        claim = volume["spec"]["claimRef"]
        by_claim[claim["namespace"], claim["name"]] = volume
    return list(by_claim.values())


def claim_of(volume: Object) -> Object:
    """Returns a claim with the volume's former claim name that binds to the same volume."""
    spec = volume["spec"]
    claim = volume["spec"]["claimRef"]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": claim["name"], "namespace": claim["namespace"]},
        "spec": {
            "accessModes": spec["accessModes"],
            "storageClassName": spec["storageClassName"],
            "resources": {"requests": {"storage": spec["capacity"]["storage"]}},
            "volumeName": volume["metadata"]["name"],
        },
    }


def save(file: Path) -> None:
    secrets = json.loads(kubectl("get", "secret", *SECRETS, f"--namespace={RABBITMQ}", "--output=json"))["items"]
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as output:
        json.dump({"apiVersion": "v1", "kind": "List", "items": [portable(secret) for secret in secrets]}, output)
    say(f"Saved {' and '.join(SECRETS)} to {file}. Store this file securely: it contains secrets.")


def bind(file: Path) -> None:
    try:
        secrets = json.loads(file.read_bytes())
    except ValueError as error:
        raise RestoreError(f"{file} is not the JSON that `save` writes: {error}") from None
    wait_until_gone()
    volumes = newest(left_behind(found("persistentvolumes"), found("persistentvolumeclaims")))
    if not volumes:
        raise RestoreError(f"found no retained volume from {', '.join(KEEP_DATA)}, so there is nothing to bind")
    create(secrets)
    for volume in volumes:
        claim = claim_of(volume)
        # The volume refers to its old claim by UID, which no new claim can match.
        free = json.dumps({"spec": {"claimRef": None}})
        kubectl("patch", "persistentvolume", volume["metadata"]["name"], "--type=merge", f"--patch={free}")
        create(claim)
        say(f"{claim['metadata']['namespace']}/{claim['metadata']['name']} is bound to {volume['metadata']['name']}")


def wait_until_gone() -> None:
    """Waits for garbage collection, because a deleted RabbitmqCluster's Secrets may outlast its claims."""
    try:
        kubectl(
            "wait",
            "secret,persistentvolumeclaim",
            "--for=delete",
            f"--selector=app.kubernetes.io/name={CLUSTER}",
            f"--namespace={RABBITMQ}",
            f"--timeout={GONE_SECONDS}s",
        )
    except RestoreError as error:
        raise RestoreError(f"the brokers' Secrets or claims still exist, so nothing was changed: {error}") from error


def found(kind: str) -> list[Object]:
    objects: list[Object] = json.loads(kubectl("get", kind, "--all-namespaces", "--output=json"))["items"]
    return objects


def create(manifest: Object) -> None:
    """Creates an object. It fails if the object exists, which protects a running stack."""
    kubectl("create", "--filename=-", stdin=json.dumps(manifest))


def kubectl(*arguments: str, stdin: str | None = None) -> str:
    try:
        return call_program("kubectl", *arguments, stdin=stdin or "", seconds=GONE_SECONDS + 60)
    except ProgramError as error:
        raise RestoreError(f"{' '.join(arguments[:2])}: {error}") from None


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m eco2.infra.restore", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("command", choices=("save", "bind"))
    parser.add_argument("file", type=Path)
    arguments = parser.parse_args()
    try:
        (save if arguments.command == "save" else bind)(arguments.file)
    except (RestoreError, OSError, ValueError) as error:
        sys.stderr.write(f"error: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
