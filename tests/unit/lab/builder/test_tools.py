import re
from importlib.metadata import version
from pathlib import Path

import yaml
from packaging.version import Version

from eco2._base.paths import Checkout
from lab.builder.tools import Tool, list_all_tools, program_name, read_go_directive, read_tool_lines, required_version

TOOLS = Checkout.locate_current().tools

GO_MOD = """\
module x

go 1.26.6

tool (
	example.org/a/cmd/one
	example.org/a/cmd/two
)

require (
	example.org/a v1.2.3 // indirect
	example.org/a/api v0.9.0 // indirect
)
"""


def test_go_mod_tool_directives_are_parsed() -> None:
    assert read_tool_lines(GO_MOD) == ["example.org/a/cmd/one", "example.org/a/cmd/two"]
    assert read_tool_lines("tool example.org/x/v2\n") == ["example.org/x/v2"]


def test_required_version_matches_exact_module() -> None:
    assert required_version(GO_MOD, "example.org/a") == "v1.2.3"
    assert required_version(GO_MOD, "example.org/b") == ""


def test_go_version_is_compared_by_number() -> None:
    assert read_go_directive(GO_MOD) == (1, 26)
    assert read_go_directive("go 1.9\n") < read_go_directive("go 1.26\n")


def test_program_name_derives_from_import_path() -> None:
    assert program_name("github.com/rabbitmq/cluster-operator/v2") == "cluster-operator"
    assert program_name("go.etcd.io/etcd/server/v3") == "etcd"


def test_every_program_of_the_module_belongs_to_one_tool() -> None:
    of_tools = [path for tool in list_all_tools(TOOLS) for path in tool.list_go_packages()]
    assert sorted(of_tools) == sorted(read_tool_lines((TOOLS / "go.mod").read_text()))
    assert all(len(tool.list_go_packages()) == len(tool.programs) for tool in list_all_tools(TOOLS))


def test_tool_builds_all_programs_by_default(tmp_path: Path) -> None:
    (tmp_path / "go.mod").write_text(GO_MOD)
    assert Tool("x", tmp_path).programs == ["one", "two"]


def test_linker_flags_set_versions() -> None:
    flags = list_all_tools(TOOLS)[0].linker_flags()
    assert "k8s.io/component-base/version.gitVersion=v1." in flags, "the build flags lack the version"
    assert "version.gitMajor=1" in flags


def test_engine_and_plugin_support_the_locked_sdks() -> None:
    engine = required_version((TOOLS / "go.mod").read_text(), "github.com/pulumi/pulumi/pkg/v3")
    assert Version(engine) >= Version(version("pulumi")), "the engine is older than the SDK"
    plugin = (TOOLS / "pulumi-resource-kubernetes" / "main.go").read_text()
    assert f'const version = "{version("pulumi-kubernetes")}"' in plugin


def test_coredns_plugins_match_corefile() -> None:
    manifests = yaml.safe_load_all((TOOLS.parent / "addons" / "coredns.yaml").read_text())
    [corefile] = [obj["data"]["Corefile"] for obj in manifests if obj["kind"] == "ConfigMap"]
    named = set(re.findall(r"^ {4}([a-z]\w*)", corefile, re.MULTILINE))
    built = set(re.findall(r"coredns/plugin/(\w+)", (TOOLS / "coredns" / "main.go").read_text()))
    assert named == built


def test_compiler_version_changes_cache_key(tmp_path: Path) -> None:
    (tmp_path / "go.mod").write_text(GO_MOD)
    tool = Tool("x", tmp_path)
    assert tool.key("go1.26.0") != tool.key("go1.26.8")
