"""Keeps requests for user-supplied URLs out of private networks."""
