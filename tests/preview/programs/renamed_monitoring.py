"""Renames a Prometheus. Version 0.1.0 recorded no outputs for it."""

import os
from dataclasses import replace

import pulumi
from eco2 import Monitoring

from tests.common.stacks import PINNED, UNSET

suffix = os.environ["SUFFIX"]
cluster = replace(
    PINNED,
    prometheus_manifest=UNSET["prometheusOperatorManifest"],
    prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
)
aliases = [pulumi.Alias(name="metrics")] if suffix else []
Monitoring(f"metrics{suffix}", cluster=cluster, opts=pulumi.ResourceOptions(aliases=aliases))
