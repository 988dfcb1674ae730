"""A stack's images: what their registries say of them, and building those of its own code."""
