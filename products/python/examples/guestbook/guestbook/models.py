from django.db import models


class Entry(models.Model):
    # The form supplies it, so that sending the form again adds no second entry.
    id = models.UUIDField(primary_key=True)
    text = models.CharField(max_length=200)
    written = models.DateTimeField(auto_now_add=True)
