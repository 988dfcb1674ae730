description: What a change of Eco² async must never break
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: ../.venv
version: 1.0.0
main: __main__.py
