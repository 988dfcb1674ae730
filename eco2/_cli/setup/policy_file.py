"""Keeps policies/<stack>.json consistent with the settings that setup writes."""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import mean
from typing import Any

from eco2._cli.images.registry import Reference
from eco2._cli.preflight.nodes import creates_storage_class, find_application_nodes, may_add_nodes
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError
from eco2._project.policy_packs import read_configuration, write_configuration
from infra.library.kubernetes.resources import amount

_LEVEL = "enforcementLevel"
_API = "scan/scan-api"

_STORAGE_KEYS = {"storageClass", "awsClusterName", "awsEbsCsi"}


class PolicyFile:
    """Edits an existing policy file only for the settings that a plan changes, so manual edits are kept."""

    def __init__(self, stack: Stack) -> None:
        self.path = Path("policies", f"{stack.name.rpartition('/')[2]}.json")
        self._file = stack.folder / self.path
        self._before = read_configuration(self._file)
        self._rules = read_configuration(self._file)

    def update_from_plan(self, plan: SetupPlan, cluster: ClusterClient, built: Iterable[str]) -> None:
        if not self._file.is_file():
            return
        stack = plan.stack
        changed = {key.removeprefix("eco2:") for key in plan.values}
        for image in (*_user_supplied_images(plan), *built):
            self._add_setting_value("limit-image-registries", "own", Reference.parse(image).name)
        has_other_class = "eco2:storageClass" in plan.asked_for or changed & _STORAGE_KEYS
        if has_other_class and stack.has_setting("storageClass") and not creates_storage_class(stack):
            self._add_setting_value("require-encrypted-volumes", "trusted", stack.get("storageClass"))
        if "rabbitmqNodeDomain" in changed:
            self._update_node_domain(stack, cluster)
        if "gatewayTlsSecret" in changed and stack.has_setting("gatewayTlsSecret"):
            self._add_setting_value("require-secrets-of-pods", "given", f"scan/{stack.get('gatewayTlsSecret')}")
        if any(key in changed and stack.has_setting(key) for key in ("gatewayTlsSecret", "apiCertificateArn")):
            self._rules.setdefault("require-tls", "mandatory")
        # A setting that the user repeats counts too, because a new release may have replaced the policy file.
        named = changed | {key.removeprefix("eco2:") for key in plan.asked_for}
        if "apiServiceType" in named and stack.get("apiServiceType") == "LoadBalancer":
            self._add_setting_value("forbid-public-services", "services", _API)
        if "authIssuer" in changed and stack.has_setting("authIssuer"):
            self._remove_token_exemption()
        elif "apiAllowAnonymous" in named and stack.is_on("apiAllowAnonymous"):
            self._add_setting_value("require-tokens", "services", _API)

    def _remove_token_exemption(self) -> None:
        rule = self._rules.get("require-tokens")
        if rule == {"services": [_API]}:
            del self._rules["require-tokens"]
        elif isinstance(rule, dict) and _API in rule.get("services", ()):
            rule["services"].remove(_API)

    def _update_node_domain(self, stack: Stack, cluster: ClusterClient) -> None:
        domain = stack.get("rabbitmqNodeDomain")
        self._rule_settings("require-data-nodes")["domain"] = domain
        if domain or not stack.is_eco2:
            return
        # The brokers' requests now count against the other nodes.
        with suppress(ClusterError, LookupError, ValueError):
            if may_add_nodes(cluster):
                # The present nodes are no limit, so a plan that exceeds them must not be refused.
                self._rule_settings("limit-requests-to-nodes")[_LEVEL] = "advisory"
                return
            sizes = [node["status"]["allocatable"] for node in find_application_nodes(stack, cluster)]
            cpu, memory = (mean(amount(size[unit]) for size in sizes) for unit in ("cpu", "memory"))
            self._rule_settings("limit-requests-to-nodes").update(
                nodes={"other": str(len(sizes))},
                cpu={"other": f"{int(cpu * 1000)}m"},
                memory={"other": f"{int(memory / 2**20)}Mi"},
            )

    def _rule_settings(self, rule: str) -> dict[str, Any]:
        chosen = self._rules.get(rule, {})
        settings: dict[str, Any] = chosen if isinstance(chosen, dict) else {_LEVEL: chosen}
        self._rules[rule] = settings
        return settings

    def _add_setting_value(self, rule: str, setting: str, value: str) -> None:
        if value not in (listed := self._rule_settings(rule).setdefault(setting, [])):
            listed.append(value)

    def describe_changes(self) -> list[str]:
        """Returns one line for each rule that changes."""
        changed = [rule for rule in self._before | self._rules if self._before.get(rule) != self._rules.get(rule)]
        return [f"  {rule}: {json.dumps(self._rules.get(rule, 'no exceptions'))}" for rule in changed]

    def write(self) -> None:
        if self.describe_changes():
            write_configuration(self._file, self._rules)


def _user_supplied_images(plan: SetupPlan) -> Iterator[str]:
    """Yields the images that the user has passed to setup. The policy file is not updated for other images."""
    for key, image in plan.values.items():
        if key in plan.asked_for and (key.endswith("Image") or key == plan.before.image_key):
            yield from filter(None, [image])
