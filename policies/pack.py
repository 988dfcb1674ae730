"""Converts the rules to Pulumi policies, and serves them as a policy pack."""

from typing import Any

from pulumi_policy import (
    Policy,
    PolicyConfigSchema,
    PolicyPack,
    PolicyResource,
    ReportViolation,
    ResourceValidationArgs,
    ResourceValidationPolicy,
    StackValidationArgs,
    StackValidationPolicy,
)

from . import decoding
from .judging import judge
from .registry import RULES
from .resources import Properties, Resource, Stack
from .rule import Rule


def run() -> None:
    """Serves the pack until the engine ends the process."""
    decoding.install()
    PolicyPack("eco2", [policy(rule) for rule in RULES])


def policy(rule: Rule) -> Policy:
    def of_resource(args: ResourceValidationArgs, report: ReportViolation) -> None:
        for found in judge(rule, resource(args), args.get_config()):
            report(found.message, None)

    def of_stack(args: StackValidationArgs, report: ReportViolation) -> None:
        for found in judge(rule, Stack(tuple(map(resource, args.resources))), args.get_config()):
            report(found.message, found.urn or None)

    schema = {name: setting.schema for name, setting in rule.settings.items()}
    described: dict[str, Any] = {
        "name": rule.name,
        "description": rule.description,
        "enforcement_level": rule.level,
        "config_schema": PolicyConfigSchema(schema) if schema else None,
        "remediation_steps": rule.remedy,
    }
    if rule.kinds:
        return ResourceValidationPolicy(validate=of_resource, **described)
    return StackValidationPolicy(validate=of_stack, **described)


def resource(args: ResourceValidationArgs | PolicyResource) -> Resource:
    # decoding.install() makes pulumi-policy pass this type.
    assert isinstance(args.props, Properties)
    return Resource(args.resource_type, args.name, args.urn, args.props, args.opts.protect)
