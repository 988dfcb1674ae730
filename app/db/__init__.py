"""The PostgreSQL database that several services share: connection, tables and migrations."""
