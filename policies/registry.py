"""All rules of the pack, in the order of their definitions in ``rules/``."""

from importlib import import_module
from pkgutil import iter_modules

from . import rules
from .rule import Rule

RULES = tuple(
    value
    for module in iter_modules(rules.__path__)
    for value in vars(import_module(f"{rules.__name__}.{module.name}")).values()
    if isinstance(value, Rule)
)
