"""A stand-in for Pulumi's AWS plugin that supports only previews. `eco2 preview` also uses it for other providers.

It knows only the inputs of a resource, and not which changes replace it. Any call that would read or
change an account fails with an explanation.

It serves gRPC itself, because the provider classes of Pulumi's SDK drop the checksums of assets and archives.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata
from typing import Any

import grpc
from google.protobuf.json_format import MessageToDict
from pulumi.runtime import rpc
from pulumi.runtime.proto import plugin_pb2, provider_pb2_grpc
from pulumi.runtime.proto import provider_pb2 as provider

from lab.pulumi.plugin import exit_with_engine

POLICIES = ("assumeRolePolicy", "policy")
"""Programs may write these inputs as objects. The official plugin converts them to JSON text."""
_MESSAGE_BYTES = 400 * 2**20
"""The engine's own limit."""


def refuse_operation(reason: str, context: grpc.ServicerContext) -> None:
    """Reject an operation that previews do not need."""
    context.abort(
        grpc.StatusCode.UNKNOWN,
        f"{reason}: this is the lab's stand-in for Pulumi's AWS plugin, which takes part in previews and has no "
        "account. Use the official Pulumi CLI, which installs the real plugin by itself (docs/how-to/aws.md)",
    )


class PreviewProvider(provider_pb2_grpc.ResourceProviderServicer):
    """Accepts all inputs, and rejects all real operations."""

    def GetPluginInfo(self, request: Any, context: grpc.ServicerContext) -> Any:
        versions = (sdk.version for sdk in metadata.distributions(name="pulumi-aws"))
        return plugin_pb2.PluginInfo(version=next(versions, "0.0.0"))

    def Configure(self, request: Any, context: grpc.ServicerContext) -> Any:
        return provider.ConfigureResponse(acceptSecrets=True, supportsPreview=True)

    def Parameterize(self, request: Any, context: grpc.ServicerContext) -> Any:
        return provider.ParameterizeResponse(name=request.value.name, version=request.value.version)

    def Check(self, request: Any, context: grpc.ServicerContext) -> Any:
        for key in request.news.fields.keys() & POLICIES:
            request.news[key] = policy_to_json(MessageToDict(request.news.fields[key]))
        return provider.CheckResponse(inputs=request.news)

    def Create(self, request: Any, context: grpc.ServicerContext) -> Any:
        if not request.preview:
            refuse_operation(f"{request.urn} cannot be created", context)
        return provider.CreateResponse(properties=request.properties)

    def Diff(self, request: Any, context: grpc.ServicerContext) -> Any:
        """Let the engine compare the inputs."""
        return provider.DiffResponse(changes=provider.DiffResponse.DIFF_UNKNOWN)

    def Update(self, request: Any, context: grpc.ServicerContext) -> Any:
        if not request.preview:
            refuse_operation(f"{request.urn} cannot be updated", context)
        return provider.UpdateResponse(properties=request.news)

    def Read(self, request: Any, context: grpc.ServicerContext) -> Any:
        refuse_operation(f"{request.urn} cannot be read", context)

    def Delete(self, request: Any, context: grpc.ServicerContext) -> Any:
        refuse_operation(f"{request.urn} cannot be deleted", context)

    def Invoke(self, request: Any, context: grpc.ServicerContext) -> Any:
        refuse_operation(f"{request.tok} cannot be asked", context)


def policy_to_json(policy: Any) -> Any:
    """Return a policy as JSON. If it contains an unknown or secret value, the result is unknown or secret."""
    plain = json.loads(json.dumps(policy), object_hook=rpc.unwrap_rpc_secret)
    if not isinstance(plain, dict):
        return policy
    text = json.dumps(plain, sort_keys=True, separators=(",", ":"))
    if rpc.UNKNOWN in text:
        text = rpc.UNKNOWN
    return text if plain == policy else rpc.wrap_rpc_secret(text)


def main() -> None:
    serve(PreviewProvider())


def serve(plugin: PreviewProvider) -> None:
    """Answer the engine's requests until it ends this process."""
    exit_with_engine()
    server = grpc.server(ThreadPoolExecutor(), options=[("grpc.max_receive_message_length", _MESSAGE_BYTES)])
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(plugin, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)  # noqa: T201 - the protocol's handshake
    server.wait_for_termination()
