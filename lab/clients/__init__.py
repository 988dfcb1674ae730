"""Clients of a running lab, for `eco2 chaos` and the cluster tests. An unmet expectation raises AssertionError."""
