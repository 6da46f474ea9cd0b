import uuid

from django import forms
from django.db.models import Count
from django.db.models.functions import TruncDate
from django.http import HttpRequest, HttpResponse, HttpResponseBadRequest
from django.shortcuts import redirect, render
from django.urls import path

from ferrolite.django import OutcomeUnknownError, transact

from . import cluster
from .models import Entry


class EntryForm(forms.Form):
    id = forms.UUIDField(widget=forms.HiddenInput, initial=uuid.uuid4)
    text = forms.CharField(max_length=200)


def sign(id: uuid.UUID, text: str) -> None:
    """transact() repeats what a failover has rolled back. Only an idempotent write may follow an unknown outcome."""
    try:
        transact(lambda: Entry.objects.get_or_create(id=id, defaults={"text": text}))
    except OutcomeUnknownError:
        transact(lambda: Entry.objects.get_or_create(id=id, defaults={"text": text}))


def index(request: HttpRequest) -> HttpResponse:
    if request.method == "POST":
        form = EntryForm(request.POST)
        if not form.is_valid():
            return HttpResponseBadRequest(form.errors.as_text(), content_type="text/plain")
        sign(**form.cleaned_data)
        return redirect("/")
    days = Entry.objects.values(day=TruncDate("written")).annotate(entries=Count("id")).order_by("-day")
    context = {"form": EntryForm(), "entries": Entry.objects.order_by("-written")[:500], "days": days[:7]}
    return render(request, "index.html", context | {"node": cluster.node()})


urlpatterns = [path("", index)]
