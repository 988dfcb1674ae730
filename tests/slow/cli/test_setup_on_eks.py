"""Follows the setup in docs/how-to/aws.md, on fakes of the clusters that its eksctl files describe."""

from typing import Any

import pytest
import yaml

from tests.common.cli import clusters
from tests.common.cli.setup import User
from tests.common.cli.setup import user as user

REGISTRY = "111122223333.dkr.ecr.eu-west-1.amazonaws.com"
REPOSITORY = f"{REGISTRY}/eco2-app"
EBS_DRIVER = "ebs.csi.aws.com"


def create_stack_with_kms_key(user: User, pulumi: Any, name: str) -> dict[str, str]:
    """Does what `pulumi stack init` does, and returns what it adds to the stack's file."""
    pulumi.stacks[name] = []
    provider = {"secretsprovider": f"awskms://alias/eco2-{name}?region=eu-west-1", "encryptedkey": "a2V5"}
    file = user.folder / f"Pulumi.{name}.yaml"
    file.write_text(file.read_text() + yaml.safe_dump(provider))
    return provider


@pytest.mark.usefixtures("aws")
def test_stacks_keep_their_kms_keys_and_share_the_repository_of_prod(user: User, pulumi: Any) -> None:
    user.monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE_FILE")
    providers = {name: create_stack_with_kms_key(user, pulumi, name) for name in ("dev", "prod")}

    user.cluster = clusters.eks()
    assert user.setup("--stack prod --yes --model builtin --issuer none --alerts none") == 0
    urn = "urn:pulumi:prod::shop::eco2:registry:Registry$aws:ecr/repository:Repository::app"
    pulumi.stacks["prod"] = [
        {"type": "aws:ecr/repository:Repository", "urn": urn, "outputs": {"repositoryUrl": REPOSITORY}}
    ]
    assert user.setup("--stack prod --yes") == 0

    user.cluster = clusters.eks().with_objects(
        csidrivers=[clusters.k8s_object(EBS_DRIVER)],
        storageclasses=[clusters.storage_class("ebs-csi-default-sc", EBS_DRIVER, is_default=True)],
    )
    assert user.setup(f"--stack dev --yes --model builtin --registry {REGISTRY}") == 0

    assert not pulumi.passphrases
    for name, provider in providers.items():
        assert provider.items() <= yaml.safe_load((user.folder / f"Pulumi.{name}.yaml").read_text()).items()
        assert user.config(name)["appImage"].startswith(f"{REPOSITORY}:")
        assert user.policies(name)["limit-image-registries"] == {"own": [REPOSITORY]}
    assert user.policies("dev")["require-encrypted-volumes"]["enforcementLevel"] == "advisory"
    assert "awsClusterName" not in user.config("dev"), "dev's role cannot create AWS resources"
