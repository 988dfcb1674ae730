from tests.common.cli.check import check

__all__ = ["check"]
