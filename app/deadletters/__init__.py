"""Tools for dead letters: the automatic replay and a command-line interface.

Moving a message never loses it, because the original is acknowledged only after the broker confirms the copy. A process
that is killed in between leaves a duplicate, which all consumers tolerate.
"""
