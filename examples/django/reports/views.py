from uuid import UUID

from django.forms import modelform_factory
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render

from .models import Report
from .tasks import count_words

ReportForm = modelform_factory(Report, fields=["text"])


def index(request: HttpRequest) -> HttpResponse:
    form = ReportForm(request.POST if request.method == "POST" else None)
    if form.is_valid():
        saved = form.save()
        count_words.delay_on_commit(str(saved.pk))
        return redirect("report", key=saved.pk)
    return render(request, "reports/index.html", {"form": form})


def report(request: HttpRequest, key: UUID) -> HttpResponse:
    return render(request, "reports/report.html", {"report": get_object_or_404(Report, pk=key)})
