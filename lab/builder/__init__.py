"""Builds and caches the lab's programs, images and manifests."""
