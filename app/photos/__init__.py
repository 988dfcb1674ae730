"""Converts any uploaded photo to a small, upright JPEG without metadata."""
