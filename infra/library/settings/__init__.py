"""Reads the stack's ``eco2:`` settings."""
