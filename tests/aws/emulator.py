"""Runs in MiniStack's Python environment, in the sandbox; ``account.py`` calls it.

emulator.py serve                       the emulator
emulator.py SERVICE OPERATION JSON      calls it by AWS's own SDK, and prints the answer
"""

import json
import sys
from typing import Any


def serve() -> None:
    """With the one patch without which the resources cannot be created."""
    from ministack import app
    from ministack.services import eks

    create_addon = eks._create_addon

    def with_associations(cluster: str, body: dict[str, Any]) -> Any:
        """EKS makes an add-on's pod identities, and answers with their ARNs. MiniStack returns what it was sent."""
        arns = []
        for wanted in body.get("podIdentityAssociations", []):
            _, _, answer = eks._create_pod_identity_association(cluster, wanted | {"namespace": "kube-system"})
            arns.append(json.loads(answer)["association"]["associationArn"])
        return create_addon(cluster, body | {"podIdentityAssociations": arns})

    eks._create_addon = with_associations
    del sys.argv[1:]
    app.main()


def call(service: str, operation: str, arguments: str) -> None:
    from botocore.session import get_session

    answer = getattr(get_session().create_client(service), operation)(**json.loads(arguments))
    json.dump(answer, sys.stdout, default=str)


if __name__ == "__main__":
    serve() if sys.argv[1] == "serve" else call(*sys.argv[1:])
