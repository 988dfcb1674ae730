"""Stores in the cluster: one pod with a volume, or Redis with replicas and Sentinels."""
