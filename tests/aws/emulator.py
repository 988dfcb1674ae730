"""Starts or calls the AWS emulator. ``account.py`` runs this in the sandbox, in MiniStack's Python environment.

emulator.py serve                       runs the emulator
emulator.py SERVICE OPERATION JSON      calls it with the AWS SDK and prints the response
"""

import json
import re
import sys
from typing import Any


def serve() -> None:
    """Runs MiniStack with two patches that are needed to create the resources."""
    from ministack import app
    from ministack.services import eks

    create_addon = eks._create_addon
    handle = app.app

    def with_associations(cluster: str, body: dict[str, Any]) -> Any:
        """Returns ARNs for an add-on's pod identity associations, as EKS does. MiniStack only echoes the request."""
        arns = []
        for wanted in body.get("podIdentityAssociations", []):
            _, _, response = eks._create_pod_identity_association(cluster, wanted | {"namespace": "kube-system"})
            arns.append(json.loads(response)["association"]["associationArn"])
        return create_addon(cluster, body | {"podIdentityAssociations": arns})

    async def as_proxy(scope: dict[str, Any], receive: Any, send: Any) -> None:
        """Accepts proxy requests, which have an absolute URL instead of a path."""
        if scope["type"] == "http":
            scope["path"] = re.sub("^http://[^/]+", "", scope["path"])
            scope["raw_path"] = re.sub(b"^http://[^/]+", b"", scope["raw_path"])
        await handle(scope, receive, send)

    eks._create_addon = with_associations
    app.app = as_proxy
    del sys.argv[1:]
    app.main()


def call(service: str, operation: str, arguments: str) -> None:
    from botocore.session import get_session

    response = getattr(get_session().create_client(service), operation)(**json.loads(arguments))
    json.dump(response, sys.stdout, default=str)


if __name__ == "__main__":
    serve() if sys.argv[1] == "serve" else call(*sys.argv[1:])
