"""The command ``eco2``. Nothing in this package is an API."""
