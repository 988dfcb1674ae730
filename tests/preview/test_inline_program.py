"""An inline Automation API program cannot see the kubeconfig that its workspace passes to Pulumi."""

import os
from pathlib import Path

import pytest
from pulumi import automation

from infra.library.kubernetes.live import LiveCluster
from tests.preview.offline_stack import offline_stack


@pytest.mark.long
def test_inline_program_warns_unless_the_provider_names_its_kubeconfig(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def program() -> None:
        LiveCluster.from_default_provider()

    with offline_stack(tmp_path) as offline:
        monkeypatch.setattr(os, "environ", os.environ | offline.environment)
        assert "inline" not in str(offline.run("preview", "vhost()").diagnostics)
        (tmp_path / "Pulumi.yaml").write_text("name: eco2\nruntime: python\n")
        options = automation.LocalWorkspaceOptions(work_dir=str(tmp_path), env_vars={"KUBECONFIG": "other"})
        stack = automation.select_stack("dev", "eco2", program, opts=options)
        assert "cannot see the env_vars" in stack.preview().stdout
        stack.set_config("kubernetes:kubeconfig", automation.ConfigValue("other"))
        assert "cannot see the env_vars" not in stack.preview().stdout
