"""A stand-in for Pulumi's AWS plugin, which stores node groups as files in the folder ``NODE_GROUPS``.

It follows the real plugin's source: these inputs replace a group, an explicitly named group is deleted before its
replacement is created, and group names are unique in EKS. Every other resource is updated in place.
"""

import os
import sys
import uuid
from importlib import metadata
from pathlib import Path

from pulumi.provider.experimental import provider
from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.provider.experimental.server import main as serve

from lab.pulumi.plugin import exit_with_engine

NODE_GROUP = "aws:eks/nodeGroup:NodeGroup"
"""In a request, the type is prefixed with the types of the resource's parents."""
REPLACING = ("clusterName", "nodeGroupName", "nodeRoleArn", "subnetIds", "amiType", "capacityType")
COMPUTED = {"arn": PropertyValue("arn"), "name": PropertyValue("name"), "latestVersion": PropertyValue(1.0)}


def file_of(group_id: str) -> Path:
    """Returns a group's file. Its content differs from that of any earlier group with the same name."""
    return Path(os.environ["NODE_GROUPS"]) / group_id


class NodeGroups(provider.Provider):
    async def configure(self, request: provider.ConfigureRequest) -> provider.ConfigureResponse:
        return provider.ConfigureResponse(accept_secrets=True, supports_preview=True)

    async def check(self, request: provider.CheckRequest) -> provider.CheckResponse:
        return provider.CheckResponse(inputs=request.new_inputs)

    async def diff(self, request: provider.DiffRequest) -> provider.DiffResponse:
        changed = [key for key, value in request.new_inputs.items() if request.old_state.get(key) != value]
        replaces = [key for key in changed if key in REPLACING and request.type.endswith(NODE_GROUP)]
        return provider.DiffResponse(changes=bool(changed), replaces=replaces, delete_before_replace=bool(replaces))

    async def create(self, request: provider.CreateRequest) -> provider.CreateResponse:
        inputs = request.properties
        generated_name = request.name
        if request.type.endswith(NODE_GROUP) and not request.preview:
            generated_name = f"{inputs['clusterName'].value}:{inputs['nodeGroupName'].value}"
            if file_of(generated_name).exists():
                raise RuntimeError(f"ResourceInUseException: {generated_name}")
            file_of(generated_name).write_text(uuid.uuid4().hex)
        return provider.CreateResponse(resource_id=generated_name, properties=COMPUTED | inputs)

    async def read(self, request: provider.ReadRequest) -> provider.ReadResponse:
        if request.type.endswith(NODE_GROUP) and not file_of(request.resource_id).exists():
            return provider.ReadResponse(resource_id="")
        return provider.ReadResponse(request.resource_id, request.properties, request.inputs)

    async def update(self, request: provider.UpdateRequest) -> provider.UpdateResponse:
        return provider.UpdateResponse(COMPUTED | request.news)

    async def delete(self, request: provider.DeleteRequest) -> None:
        if request.type.endswith(NODE_GROUP):
            file_of(request.resource_id).unlink()


def main() -> None:
    exit_with_engine()
    serve(sys.argv[1:], metadata.version("pulumi-aws"), NodeGroups())
