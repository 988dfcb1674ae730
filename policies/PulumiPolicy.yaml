description: Security, availability and messaging rules for Eco² stacks
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: ../.venv
version: 1.0.0
main: __main__.py
