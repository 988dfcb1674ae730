"""PostgreSQL with standbys and backups, run by CloudNativePG."""
