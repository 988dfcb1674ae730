from tests.common.app.fakes import environment

__all__ = ["environment"]
