"""Alembic's environment. The connection and its transaction are the caller's (app/db/schema.py)."""

from alembic import context

context.configure(connection=context.config.attributes["connection"])
context.run_migrations()
