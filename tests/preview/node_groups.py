"""Extends the lab's stand-in for Pulumi's AWS plugin, so that it stores node groups as files in ``NODE_GROUPS``.

It follows the real plugin's source: these inputs replace a group, an explicitly named group is deleted before its
replacement is created, and group names are unique in EKS. Every other resource is updated in place.
"""

import os
import uuid
from pathlib import Path

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.json_format import MessageToDict
from pulumi.runtime.proto import provider_pb2 as provider

from lab.pulumi.aws import PreviewProvider, serve

NODE_GROUP = "aws:eks/nodeGroup:NodeGroup"
REPLACING = ("clusterName", "nodeGroupName", "nodeRoleArn", "subnetIds", "amiType", "capacityType")
COMPUTED = {"arn": "arn", "name": "name", "latestVersion": 1}


def file_of(group_id: str) -> Path:
    """Returns a group's file. Its content differs from that of any earlier group with the same name."""
    return Path(os.environ["NODE_GROUPS"]) / group_id


class NodeGroups(PreviewProvider):
    def Diff(self, request, context):
        old = MessageToDict(request.olds)
        changed = [key for key, value in MessageToDict(request.news).items() if old.get(key) != value]
        replaces = [key for key in changed if key in REPLACING and request.type == NODE_GROUP]
        changes = provider.DiffResponse.DIFF_SOME if changed else provider.DiffResponse.DIFF_NONE
        return provider.DiffResponse(changes=changes, replaces=replaces, deleteBeforeReplace=bool(replaces))

    def Create(self, request, context):
        inputs = MessageToDict(request.properties)
        resource_id = request.name
        if request.type == NODE_GROUP and not request.preview:
            resource_id = f"{inputs['clusterName']}:{inputs['nodeGroupName']}"
            if file_of(resource_id).exists():
                context.abort(grpc.StatusCode.UNKNOWN, f"ResourceInUseException: {resource_id}")
            file_of(resource_id).write_text(uuid.uuid4().hex)
        return provider.CreateResponse(id=resource_id, properties=COMPUTED | inputs)

    def Read(self, request, context):
        if request.type == NODE_GROUP and not file_of(request.id).exists():
            return provider.ReadResponse()
        return provider.ReadResponse(id=request.id, properties=request.properties, inputs=request.inputs)

    def Update(self, request, context):
        return provider.UpdateResponse(properties=COMPUTED | MessageToDict(request.news))

    def Delete(self, request, context):
        if request.type == NODE_GROUP:
            file_of(request.id).unlink()
        return Empty()


def main() -> None:
    serve(NodeGroups())
