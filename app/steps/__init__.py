"""The steps of a scan and its reward. app/tasks.py runs them as Celery tasks."""
