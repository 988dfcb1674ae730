"""Installs the hook outside of virtual environments when a ``sitecustomize`` on PYTHONPATH has hidden ours."""

import eco2_hook  # type: ignore[import-not-found]

eco2_hook.install()
eco2_hook.import_shadowed_module(__name__)
