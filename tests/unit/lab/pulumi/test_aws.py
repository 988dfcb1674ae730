"""Tests the AWS stand-in from the engine's side: policies become strings, and only previews are accepted."""

import json
import signal
import subprocess
import sys

import grpc
import pytest
from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime import rpc
from pulumi.runtime.proto import provider_pb2, provider_pb2_grpc

from eco2._base.paths import Checkout

ROLE = "urn:pulumi:prod::eco2::aws:iam/role:Role::data-node"
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole"}]}


@pytest.fixture(scope="module")
def plugin():
    command = [sys.executable, Checkout.locate_current().lab / "pulumi" / "bin" / "pulumi-resource-aws", "127.0.0.1:1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        port = process.stdout.readline().strip()
        with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
            yield provider_pb2_grpc.ResourceProviderStub(channel)
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == -signal.SIGINT, "the provider did not exit on SIGINT"
        assert process.stdout.read() == "", "the provider printed output while it stopped"


def message(**inputs):
    return ParseDict(inputs, Struct())


def secret(value):
    return {rpc._special_sig_key: rpc._special_secret_sig, "value": value}


def check_inputs(plugin, **inputs):
    response = plugin.Check(provider_pb2.CheckRequest(urn=ROLE, news=message(**inputs)))
    assert not response.failures
    return MessageToDict(response.inputs)


def test_policy_object_is_serialised_to_json(plugin):
    inputs = check_inputs(plugin, assumeRolePolicy=POLICY, tags={"part-of": "eco2"})
    assert json.loads(inputs["assumeRolePolicy"]) == POLICY, "the policy is not the same JSON text"
    assert inputs["tags"] == {"part-of": "eco2"}


def test_policy_string_is_unchanged(plugin):
    assert check_inputs(plugin, policy='{"rules": []}') == {"policy": '{"rules": []}'}


def test_policy_with_unknown_value_is_unknown(plugin):
    assert check_inputs(plugin, policy={"Resource": rpc.UNKNOWN}) == {"policy": rpc.UNKNOWN}


def test_secret_in_a_policy_makes_all_of_it_secret(plugin):
    assert check_inputs(plugin, policy={"Id": secret("x")}) == {"policy": secret('{"Id":"x"}')}


def test_preview_echoes_inputs_only(plugin):
    inputs = message(instanceType="m7i.large", token=secret("s"))
    response = plugin.Create(provider_pb2.CreateRequest(urn=ROLE, properties=inputs, preview=True))
    assert (response.id, response.properties) == ("", inputs)


@pytest.mark.parametrize(
    ("method", "request_", "what"),
    [
        ("Create", provider_pb2.CreateRequest(urn=ROLE), "data-node cannot be created"),
        ("Update", provider_pb2.UpdateRequest(urn=ROLE), "data-node cannot be"),
        ("Read", provider_pb2.ReadRequest(urn=ROLE), "data-node cannot be"),
        ("Delete", provider_pb2.DeleteRequest(urn=ROLE), "data-node cannot be"),
        ("Invoke", provider_pb2.InvokeRequest(tok="aws:eks/getCluster:getCluster"), "getCluster cannot be asked"),
    ],
)
def test_non_preview_calls_are_rejected(plugin, method, request_, what):
    with pytest.raises(grpc.RpcError, match=rf"{what}.*docs/how-to/aws"):
        getattr(plugin, method)(request_)
