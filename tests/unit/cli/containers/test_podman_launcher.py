import pytest

from eco2._cli.containers.podman_launcher import split_variables


@pytest.mark.parametrize("option", ["-e", "--env"])
@pytest.mark.parametrize("value", ["secret", "", "a=b\n'c' $d"])
def test_declared_variable_moves_to_the_environment(option: str, value: str) -> None:
    command = ["podman", "create", option, f"KEY={value}", "image"]
    assert split_variables(command, {"KEY"}) == (["podman", "create", option, "KEY", "image"], {"KEY": value})


def test_other_arguments_stay() -> None:
    command = ["podman", "exec", "--env", "KEY", "--label", "KEY=1", "api", "sed", "-e", "s=a=b="]
    assert split_variables(command, {"KEY"}) == (command, {})
