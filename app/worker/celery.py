"""The module in which ``celery -A app.worker`` finds the application."""

from app.celery import app

__all__ = ["app"]
