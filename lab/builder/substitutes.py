"""Builds what a preview needs on a machine without Pulumi. It needs no access to GitHub."""

from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from eco2._base.cache import Cache
from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._engine.official_pulumi import DOWNLOAD_PAGE, WANTED
from lab.builder.building import ensure_kubectl, ensure_pulumi, is_pulumi_built
from lab.builder.manifests import Manifests
from lab.preflight import find_go_problems, read_go_version, required_go_version

_ADVICE = f"Installing Pulumi is faster than compiling it: get {WANTED} from {DOWNLOAD_PAGE}"


@dataclass(frozen=True)
class Substitutes:
    checkout: Checkout

    def build_pulumi(self) -> dict[str, Path]:
        """Return Pulumi's programs by name. Raises ``CliError``."""
        if problems := find_go_problems(read_go_version(), required_go_version(self.checkout)):
            raise CliError(f"{_ADVICE}\nIt cannot be compiled here, because {problems[0]}")
        if not is_pulumi_built(self.checkout):
            say(
                f"{_ADVICE}\nPulumi is compiled now, which takes up to 15 minutes. To install it instead, press Ctrl-C."
            )
        return ensure_pulumi(self.checkout)

    def build_manifest(self, operator: str) -> Path:
        """Return the manifest from the operator's Go module."""
        return self._manifests.rendered(operator)

    @cached_property
    def _manifests(self) -> Manifests:
        return Manifests(Cache(get_cache_root()), self.checkout, ensure_kubectl(self.checkout))
