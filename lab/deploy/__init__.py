"""Previews Pulumi stacks and deploys them to the lab."""
