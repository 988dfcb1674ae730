"""Python imports this module at its start, if this folder is on ``sys.path``."""

import eco2_hook  # type: ignore[import-not-found]

eco2_hook.install()
eco2_hook.import_shadowed_module(__name__)
