"""Starts the node, and applies the migrations in one process at a time."""

import contextlib
import os

from django.core.management import call_command
from django.core.wsgi import get_wsgi_application

from . import cluster

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "guestbook.settings")
application = get_wsgi_application()

node = cluster.start()
node.wait_for_leader()
with contextlib.closing(node.connect("guestbook")) as db, db.lease("migrate"):
    call_command("migrate", verbosity=0)
