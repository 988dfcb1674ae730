from tests.unit.app.conftest import environment

__all__ = ["environment"]
