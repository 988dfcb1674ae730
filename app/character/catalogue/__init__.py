"""The catalogue of characters. PostgreSQL stores it, each process caches it, and messages announce changes."""
