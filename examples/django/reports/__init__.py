"""Counts the words of a text in the background."""
