"""Monitoring with prometheus-operator: scrape targets, alert rules and dashboards."""
