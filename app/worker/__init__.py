"""scan-worker, reward-worker and webhook-worker: threaded Celery workers with health checks and metrics."""
