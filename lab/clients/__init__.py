"""Clients of a running lab, for `eco2 lab chaos` and the cluster tests. An unmet expectation raises AssertionError."""
