from datetime import timedelta

from celery import shared_task
from django.db import OperationalError
from django.utils import timezone

from .models import Report


@shared_task(autoretry_for=(OperationalError,), retry_backoff=True, max_retries=10)
def count_words(key: str) -> None:
    """Stores the result. Running it twice does no harm, and it is retried while the database is unavailable."""
    for report in Report.objects.filter(pk=key):
        report.words = len(report.text.split())
        report.save(update_fields=["words"])


@shared_task
def delete_old_reports() -> None:
    Report.objects.filter(created__lt=timezone.now() - timedelta(days=7)).delete()
