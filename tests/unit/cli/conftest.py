from tests.common.cli.fixtures import aws, pulumi, stack

__all__ = ["aws", "pulumi", "stack"]
