"""pip compiles PyYAML for a Python that has no wheel yet, and omits libyaml if its headers are missing."""

import subprocess
import sys

from tests.common.clients import ROOT

PROGRAM = """
import sys
from pathlib import Path

sys.modules["yaml._yaml"] = None
import yaml
from eco2._cli.render.directory import as_yaml
from eco2._project.stack_file import read_stack_file
from infra.library.settings.keys import defaults
from infra.library.kubernetes.manifests import Loader
from policies.envoy import listener_requires_tokens

assert not yaml.__with_libyaml__
assert defaults()["imagePullPolicy"] == "Always"
assert read_stack_file(Path("Pulumi.dev.yaml"))["config"]
assert yaml.load("[=]", Loader) == ["="]
assert as_yaml({"kind": "1e3"}).strip() == "kind: '1e3'"
assert not listener_requires_tokens("{}", 80)
"""


def test_yaml_is_read_and_written_without_libyaml() -> None:
    result = subprocess.run([sys.executable, "-c", PROGRAM], cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
