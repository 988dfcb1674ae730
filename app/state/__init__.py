"""A scan's state in Redis: its record, its photo, its steps' leases and outputs, and the outbox.

Each change is one Lua script, so the record, its version and the published notification always agree.
"""
