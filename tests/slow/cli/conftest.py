from tests.unit.cli.conftest import aws, pulumi, stack

__all__ = ["aws", "pulumi", "stack"]
