"""Serves the rules to the Pulumi engine, over its Analyzer protocol.

``pulumi_policy.PolicyPack`` cannot serve them: it hides which values are secret, gives stack rules only outputs,
ignores misspelt settings, and decodes every resource again for every rule.
"""

import sys
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from google.protobuf.empty_pb2 import Empty
from pulumi.runtime.proto import analyzer_pb2 as protocol
from pulumi.runtime.proto import analyzer_pb2_grpc, plugin_pb2

from .decoding import decode_properties
from .judging import Report, evaluate_rule, find_stale_exemptions
from .registry import RULES
from .resources import Resource, Stack
from .rule import EXEMPTIONS, Rule, is_named
from .rules.queues import enforce_queue_style
from .stack_settings import ALL, has_only_defaults, setting_errors
from .topology.specs import DEFAULTS, locate

NAME = "eco2"
MAX_MESSAGE_BYTES = 400 * 2**20
"""The engine's own limit. It sends the whole stack in one message."""


def run() -> None:
    """Serves the pack until the engine ends the process."""
    server = grpc.server(ThreadPoolExecutor(1), options=[("grpc.max_receive_message_length", MAX_MESSAGE_BYTES)])
    analyzer_pb2_grpc.add_AnalyzerServicer_to_server(Analyzer(RULES), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    sys.stdout.buffer.write(b"%d\n" % port)
    sys.stdout.buffer.flush()
    try:
        server.wait_for_termination()
    except KeyboardInterrupt:
        server.stop(0)


class Analyzer(analyzer_pb2_grpc.AnalyzerServicer):
    """Checks each resource before the engine changes it, and the whole stack at the end."""

    def __init__(self, rules: Iterable[Rule]) -> None:
        self._rules = tuple(rules)
        self._levels = {rule.name: _default_level(rule) for rule in self._rules}
        self._settings: dict[str, dict[str, Any]] = {}
        self._declared: dict[str, Resource] = {}
        self._has_blocked = False

    def GetPluginInfo(self, request: Any, context: Any) -> Any:
        return plugin_pb2.PluginInfo()

    def GetAnalyzerInfo(self, request: Any, context: Any) -> Any:
        info = protocol.AnalyzerInfo(name=NAME, supportsConfig=True)
        for rule in self._rules:
            policy = info.policies.add(
                name=rule.name,
                description=rule.description,
                enforcementLevel=self._levels[rule.name],
                remediation_steps=rule.remedy,
                policy_type=protocol.POLICY_TYPE_RESOURCE if rule.kinds else protocol.POLICY_TYPE_STACK,
            )
            policy.configSchema.properties.update(rule.schema)
        return info

    def Configure(self, request: Any, context: Any) -> Any:
        self._levels |= {name: config.enforcementLevel for name, config in request.policyConfig.items()}
        self._settings = {
            name: dict(decode_properties(config.properties)) for name, config in request.policyConfig.items()
        }
        if errors := list(setting_errors(self._rules, self._settings)):
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, " ".join(errors))
        if self._levels.get(ALL) == protocol.DISABLED:
            self._enable_rules_with_exemptions()
        return Empty()

    def _enable_rules_with_exemptions(self) -> None:
        """The engine gives an entry without a level that of "all", so one exemption would turn its whole rule off."""
        for rule in self._rules:
            if self._levels[rule.name] == protocol.DISABLED and self._settings.get(rule.name, {}).get(EXEMPTIONS):
                self._levels[rule.name] = _default_level(rule)

    def ConfigureStack(self, request: Any, context: Any) -> Any:
        return protocol.AnalyzerStackConfigureResponse()

    def Remediate(self, request: Any, context: Any) -> Any:
        return protocol.RemediateResponse()

    def Analyze(self, request: Any, context: Any) -> Any:
        resource = self._declared[request.urn] = _parse_resource(request)
        if resource.kind in DEFAULTS:
            styled = self._settings.get(enforce_queue_style.name, {}).get("vhosts", [])
            resource.has_queue_style |= is_named(locate(resource).vhost or "", styled)
        return self._build_response(
            (rule, report)
            for rule, settings in self._enabled_rules()
            for report in evaluate_rule(rule, resource, settings)
        )

    def AnalyzeStack(self, request: Any, context: Any) -> Any:
        """Checks the inputs that ``Analyze`` has seen. The request has outputs, which are empty for a new cluster."""
        stack = Stack(tuple(map(self._attach_outputs, sorted(request.resources, key=lambda message: message.urn))))
        clusters = stack.split_by_cluster()
        reports = [
            (rule, report)
            for rule, settings in self._enabled_rules()
            for report in (
                *dict.fromkeys(found for cluster in clusters for found in evaluate_rule(rule, cluster, settings)),
                *find_stale_exemptions(stack, settings),
            )
        ]
        return self._build_response(reports)

    def _attach_outputs(self, message: Any) -> Resource:
        resource = self._declared.get(message.urn) or _parse_resource(message)
        resource.outputs = decode_properties(message.properties)
        resource.is_declared = message.urn in self._declared
        resource.provider = message.provider.urn
        return resource

    def _enabled_rules(self) -> Iterator[tuple[Rule, dict[str, Any]]]:
        for rule in self._rules:
            if self._levels[rule.name] != protocol.DISABLED:
                yield rule, self._settings.get(rule.name, {})

    def _build_response(self, reports: Iterable[tuple[Rule, Report]]) -> Any:
        response = protocol.AnalyzeResponse()
        for rule, report in reports:
            is_advisory = report.is_notice or self._levels[rule.name] == protocol.ADVISORY
            message = f"{rule.description}\n{report.message}"
            if not is_advisory and report.urn and not self._has_blocked:
                self._has_blocked = True
                message += self._explain_defaults(report.urn)
            response.diagnostics.add(
                policyName=rule.name,
                policyPackName=NAME,
                description=rule.description,
                message=message,
                urn=report.urn,
                enforcementLevel=protocol.ADVISORY if is_advisory else protocol.MANDATORY,
            )
        return response

    def _explain_defaults(self, urn: str) -> str:
        """Returns a line for the first violation of a stack without settings, which is usually a copy of another."""
        has_own_levels = any(self._levels[rule.name] != _default_level(rule) for rule in self._rules)
        if has_own_levels or not has_only_defaults(self._rules, self._settings):
            return ""
        file = f"policies/{urn.removeprefix('urn:pulumi:').partition('::')[0]}.json"
        return (
            f"\nThe strictest settings apply, because {file} is missing, has no settings, or was not passed with "
            f"--policy-pack-config. Start from the file of a similar stack: cp policies/dev.json {file}"
        )


def _default_level(rule: Rule) -> Any:
    return protocol.EnforcementLevel.Value(rule.level.name)


def _parse_resource(message: Any) -> Resource:
    return Resource(
        message.type, message.name, message.urn, decode_properties(message.properties), message.options.protect
    )
