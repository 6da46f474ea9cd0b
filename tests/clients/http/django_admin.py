"""Migrates a Django project and uses its admin through django-libsql, unmodified from PyPI, over WebSocket.

    django_admin.py SERVERS

Prints as checks.py does.
"""

import sys
import urllib.request

import django
from django.conf import settings
from django.contrib import admin
from django.contrib.auth import get_user_model
from django.core.management import call_command
from django.db import Error, connection, transaction
from django.test import Client
from django.urls import path

SERVER = sys.argv[1].split(",")[1]
APPS = ("admin", "auth", "contenttypes", "sessions", "messages")

settings.configure(
    DATABASES={"default": {"ENGINE": "libsql.db.backends.sqlite3", "NAME": f"ws://{SERVER}/django"}},
    INSTALLED_APPS=[f"django.contrib.{app}" for app in APPS],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {"context_processors": ["django.contrib.auth.context_processors.auth"]},
        }
    ],
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    STATIC_URL="/static/",
    USE_TZ=True,
)
django.setup()
urlpatterns = [path("admin/", admin.site.urls)]
users = get_user_model().objects


def request(route, body=None):
    with urllib.request.urlopen(f"http://{SERVER}{route}", body, timeout=60) as response:
        return response.read()


def change_leader():
    request("/leader?wait", b"")


def migrates():
    call_command("migrate", verbosity=0)
    assert {"auth_user", "django_admin_log", "django_session"} <= set(connection.introspection.table_names())


def serves_the_admin():
    users.create_superuser("ada", password="secret")
    browser = Client()
    assert browser.post("/admin/login/", {"username": "ada", "password": "secret"}).status_code == 302
    assert browser.post("/admin/auth/group/add/", {"name": "Bäcker", "permissions": [1, 2]}).status_code == 302
    for page in ("/admin/", "/admin/auth/group/?q=cker", "/admin/auth/group/1/change/", "/admin/auth/user/1/change/"):
        assert "Bäcker" in browser.get(page).content.decode(), page
    assert browser.post("/admin/auth/group/1/delete/", {"post": "yes"}).status_code == 302
    assert "0 groups" in browser.get("/admin/auth/group/").content.decode()


def keeps_its_connection_and_settings_when_the_leader_changes():
    with connection.constraint_checks_disabled(), connection.cursor() as cursor:
        change_leader()
        assert cursor.execute("PRAGMA foreign_keys").fetchone()[0] == 0
    assert users.count() == 1


def reports_a_lost_transaction_and_continues():
    try:
        with transaction.atomic():
            users.create(username="before")
            change_leader()
            users.create(username="after")
    except Error as error:
        assert "expired" in str(error), error
    users.create(username="bob")
    assert sorted(user.username for user in users.all()) == ["ada", "bob"]


for check in (migrates, serves_the_admin, keeps_its_connection_and_settings_when_the_leader_changes, reports_a_lost_transaction_and_continues):
    name = "django: " + check.__name__.replace("_", " ")
    try:
        check()
    except Exception as error:  # noqa: BLE001 - any error is the check's result.
        print(f"not ok - {name}: {type(error).__name__} {' '.join(str(error).split())[:300]}", flush=True)
    else:
        print(f"ok - {name}", flush=True)
connection.close()
print("end")
