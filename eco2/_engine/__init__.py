"""Runs Pulumi and kubectl. The commands and the lab share this code."""
