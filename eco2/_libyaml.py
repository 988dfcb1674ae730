"""PyYAML's fast loader and dumper, or its Python ones if it was built without libyaml."""

try:
    from yaml import CSafeDumper as SafeDumper  # noqa: TID251
    from yaml import CSafeLoader as SafeLoader  # noqa: TID251
except ImportError:
    from yaml import SafeDumper, SafeLoader  # type: ignore[assignment]

__all__ = ["SafeDumper", "SafeLoader"]
