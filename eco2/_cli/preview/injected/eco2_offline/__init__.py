"""Lets a Pulumi program run without other stacks, cloud accounts or clusters, and records what it depends on."""
