"""character-worker and users-worker, which save granted rewards in batches. Each writes its own PostgreSQL table."""
