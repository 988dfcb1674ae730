import uuid

from django.db import models


class Report(models.Model):
    """A text and, once a worker has counted them, the number of its words."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    text = models.TextField(max_length=10_000)
    words = models.PositiveIntegerField(null=True, editable=False)
    created = models.DateTimeField(auto_now_add=True, db_index=True)
