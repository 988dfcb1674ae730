"""Eco²'s Grafana dashboards, one per module."""
