"""Start, inspect and remove the lab, a test cluster on this machine.

The lab needs root on Debian, and Go. To deploy to your own cluster, use `eco2 setup` and `eco2 deploy` instead.
"""

COMMANDS = ("up", "down", "status", "env", "node", "chaos", "images", "tools")
