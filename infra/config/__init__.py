"""Reads and validates the stack's settings, and turns them into component arguments."""
