"""The steps of a scan and its reward. app/worker/tasks.py runs them as Celery tasks."""
