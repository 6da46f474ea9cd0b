"""The settings and the runner for Django's own tests."""

import os

from django.test.runner import DiscoverRunner
from results import Recorder


class Runner(DiscoverRunner):
    def get_resultclass(self):
        return Recorder


def database(alias):
    backend = os.environ["SUITE_BACKEND"]
    if backend == "sqlite3":
        return {"ENGINE": "django.db.backends.sqlite3"}
    return {"ENGINE": "ferrolite.django", "NAME": ":memory:" if backend == "embedded" else f"{backend}/{alias}"}


DATABASES = {alias: database(alias) for alias in ("default", "other")}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
SECRET_KEY = "for tests only"
TEST_RUNNER = "django_suite.Runner"
USE_TZ = False
