"""Code that all processes share: health endpoints, logging and startup."""
