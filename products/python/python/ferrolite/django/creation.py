"""Test databases. In a cluster, one is named test_NAME. For a path it is temporary, unless TEST has a NAME."""

from __future__ import annotations

import contextlib
import os
import shutil

from django.core.exceptions import ImproperlyConfigured
from django.db.backends.sqlite3 import creation

import ferrolite

from .. import _local
from .._ownership import OWNER_LOCK
from .._settings import Access, is_url, parse_url, with_database


def _database_of(name: str) -> str:
    return parse_url(name, Access())[0] if is_url(name) else name


class DatabaseCreation(creation.DatabaseCreation):
    def _get_test_db_name(self) -> str:
        if not self.connection.is_in_cluster():
            return str(super()._get_test_db_name())
        settings = self.connection.settings_dict
        name: str = settings["NAME"]
        wanted: str = settings["TEST"]["NAME"] or f"test_{_database_of(name)}"
        return with_database(name, wanted) if is_url(name) and not is_url(wanted) else wanted

    def _cluster(self, name: str) -> contextlib.closing[ferrolite.Connection]:
        options = self.connection.get_connection_params() | {"database": name}
        return contextlib.closing(ferrolite.connect(**options))

    def _exists(self, name: str) -> bool:
        if not self.connection.is_in_cluster():
            return not self.is_in_memory_db(name) and os.path.exists(name)
        with self._cluster(name) as connection:
            return _database_of(name) in connection.databases()

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> str:
        name = self._get_test_db_name()
        if not keepdb and self._exists(name):
            question = f"Delete the old test database {_database_of(name)!r}? Type 'yes' to continue: "
            if not autoclobber and input(question) != "yes":
                raise SystemExit("The tests were cancelled.")
            self._destroy_test_db(name, verbosity)
        return name

    def _destroy_test_db(self, test_database_name: str, verbosity: int) -> None:
        if not self._exists(test_database_name):
            return
        if self.connection.is_in_cluster():
            with self._cluster(test_database_name) as connection:
                connection.drop_database(_database_of(test_database_name))
        elif os.path.exists(os.path.join(test_database_name, OWNER_LOCK)):
            _local.stop_directory(test_database_name)
            shutil.rmtree(test_database_name)
        else:
            raise ImproperlyConfigured(f"{test_database_name} is not a Ferrolite database, so it was not deleted")

    def _get_database_display_str(self, verbosity: int, database_name: str) -> str:
        """A URL may contain a password."""
        return str(super()._get_database_display_str(verbosity, _database_of(str(database_name))))
