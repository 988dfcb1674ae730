"""Eco²'s scrape targets, alerts and dashboards, defined with library/monitoring."""
