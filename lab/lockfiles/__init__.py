"""Writes the Python lock files for `make lock`."""
