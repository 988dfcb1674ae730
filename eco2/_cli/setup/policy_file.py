"""Keeps policies/<stack>.json consistent with the settings that setup writes."""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import mean
from typing import Any

from eco2._cli.images.registry import Reference
from eco2._cli.preflight.nodes import find_application_nodes, may_add_nodes
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError
from eco2._project.policy_packs import read_configuration, write_configuration
from infra.library.kubernetes.resources import amount

_LEVEL = "enforcementLevel"
_API = "scan/scan-api"
_ENCRYPTION = "require-encrypted-volumes"
_TEMPLATE_TRUST = {"trusted": ["gp3"], "trust_default": True}
"""The rule's settings in the library's templates. They let a project pass its previews before it has a cluster."""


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

    def remove_template_trust(self) -> None:
        if self._rules.get(_ENCRYPTION) == _TEMPLATE_TRUST:
            del self._rules[_ENCRYPTION]

    def accepts_storage_class(self, name: str) -> bool:
        """Returns whether the policy lets volumes use this class. An empty name means the cluster's default class."""
        chosen = self._rules.get(_ENCRYPTION, {})
        rule = chosen if isinstance(chosen, dict) else {_LEVEL: chosen}
        is_enforced = self._file.is_file() and rule.get(_LEVEL, self._rules.get("all")) not in ("advisory", "disabled")
        return not is_enforced or bool(name in rule.get("trusted", ()) if name else rule.get("trust_default"))

    def record_encryption(self, name: str, *, is_encrypted: bool) -> None:
        """Trusts the class, or else makes the rule report its volumes without refusing them."""
        if not self._file.is_file():
            return
        rule = self._rule_settings(_ENCRYPTION)
        if not name:
            rule["trust_default"] = is_encrypted
        elif is_encrypted:
            self._add_setting_value(_ENCRYPTION, "trusted", name)
        elif name in rule.get("trusted", ()):
            rule["trusted"].remove(name)
        if not is_encrypted:
            rule[_LEVEL] = "advisory"
        elif rule.get(_LEVEL) == "advisory":
            del rule[_LEVEL]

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
