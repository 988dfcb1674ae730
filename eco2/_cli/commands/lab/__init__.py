"""Manage the lab, a test cluster on this machine.

It needs root on Debian, and Go. For your own cluster, use `eco2 deploy`.
"""

COMMANDS = ("up", "down", "status", "env", "node", "chaos", "images", "tools")
