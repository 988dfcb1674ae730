"""The Pulumi components and Eco²'s own stack. Imports point down: ``services``, ``config``, ``library``."""
