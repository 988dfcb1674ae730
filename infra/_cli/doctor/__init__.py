"""``eco2 doctor``: what it finds out about a deployed stack, beyond the checks that it shares with setup."""
