"""Envoy's external authorisation service. It checks requests against an in-memory list of blocked tokens."""
