"""The connection of Django's SQLite backend, on Ferrolite. Its SQL functions are built into the node."""

from __future__ import annotations

import contextlib
import datetime
import decimal
import itertools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from types import TracebackType
from typing import Any

from django.db.backends.sqlite3 import base, schema
from django.db.utils import DatabaseErrorWrapper
from django.utils.asyncio import async_unsafe
from django.utils.dateparse import parse_date, parse_datetime, parse_time

import ferrolite

from .._settings import is_url
from . import OutcomeUnknownError
from .client import DatabaseClient
from .creation import DatabaseCreation
from .features import DatabaseFeatures

_PLACEHOLDER = re.compile("%[s%]")


def _parser(parse: Callable[[str], Any]) -> Callable[[bytes], Any]:
    return lambda text: parse(text.decode())


ferrolite.register_adapter(decimal.Decimal, str)
ferrolite.register_adapter(datetime.date, str)
ferrolite.register_adapter(datetime.datetime, str)
ferrolite.register_converter("bool", lambda text: text == b"1")
ferrolite.register_converter("date", _parser(parse_date))
ferrolite.register_converter("time", _parser(parse_time))
ferrolite.register_converter("datetime", _parser(parse_datetime))
ferrolite.register_converter("timestamp", _parser(parse_datetime))


def _translate(sql: str, parameters: object) -> str:
    """Replaces Django's placeholders, %s and %(name)s, with those of SQLite."""
    if isinstance(parameters, Mapping):
        return sql % {name: f":{name}" for name in parameters}
    return _PLACEHOLDER.sub(lambda found: "?" if found[0] == "%s" else "%", sql)


class Cursor(ferrolite.Cursor):
    def execute(self, sql: str, parameters: Any = None, /) -> Cursor:
        if parameters is None:
            return super().execute(sql)
        return super().execute(_translate(sql, parameters), parameters)

    def executemany(self, sql: str, parameters: Iterable[Any], /) -> Cursor:
        rest = iter(parameters)
        first = list(itertools.islice(rest, 1))
        items = parameters if isinstance(parameters, (list, tuple)) else itertools.chain(first, rest)
        return super().executemany(_translate(sql, first[0] if first else ()), items)


class _ErrorWrapper(DatabaseErrorWrapper):
    """Keeps an unknown outcome distinct from other database errors."""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if isinstance(error, ferrolite.OutcomeUnknownError):
            raise OutcomeUnknownError(*error.args) from error
        super().__exit__(kind, error, traceback)


class DatabaseSchemaEditor(schema.DatabaseSchemaEditor):
    def __enter__(self) -> Any:
        """A migration is not retried, so it holds the write lock on any connection."""
        with self.connection.transactions("EXCLUSIVE"):
            return super().__enter__()


class DatabaseWrapper(base.DatabaseWrapper):
    # The vendor stays "sqlite", which selects the SQL of Django and of third-party packages.
    display_name = "Ferrolite"
    Database = ferrolite
    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    SchemaEditorClass = DatabaseSchemaEditor
    transaction_modes = base.DatabaseWrapper.transaction_modes | {"CONCURRENT"}

    connection: ferrolite.Connection | None
    transaction_mode: str | None

    @cached_property
    def wrap_database_errors(self) -> DatabaseErrorWrapper:
        return _ErrorWrapper(self)

    def get_connection_params(self) -> dict[str, Any]:
        options: dict[str, Any] = super().get_connection_params()
        if callable(options.get("node")):
            options["node"] = options["node"]()
        for setting in ("USER", "PASSWORD"):
            if self.settings_dict.get(setting):
                options.setdefault(setting.lower(), self.settings_dict[setting])
        return options

    @async_unsafe
    def get_new_connection(self, conn_params: dict[str, Any]) -> ferrolite.Connection:
        connection = ferrolite.connect(**conn_params)
        try:
            # Django connects for each request, which must not restart the node of a directory.
            connection._opened().source.keep_running()
            for command in ["PRAGMA foreign_keys = ON", *self.init_commands]:
                connection.execute(command)
        except BaseException:
            connection.close()
            raise
        return connection

    def ensure_connection(self) -> None:
        # A server that forks its workers after loading the application leaves them its connection.
        if self.connection is not None and not self.in_atomic_block and not self.is_usable():
            self.connection = None
        super().ensure_connection()

    def is_usable(self) -> bool:
        return self.connection is not None and bool(self.connection._is_reusable())

    def is_in_memory_db(self) -> bool:
        return not self.is_in_cluster() and bool(super().is_in_memory_db())

    def has_concurrent_mode(self) -> bool:
        return str(self.settings_dict["OPTIONS"].get("transaction_mode")).upper() == "CONCURRENT"

    def is_in_cluster(self) -> bool:
        """Whether NAME is a database among others, and not a path."""
        return is_url(self.settings_dict["NAME"]) or self.settings_dict["OPTIONS"].get("node") is not None

    def create_cursor(self, name: str | None = None) -> Cursor:
        assert self.connection is not None
        return self.connection.cursor(Cursor)

    @contextlib.contextmanager
    def transactions(self, mode: str | None) -> Iterator[None]:
        """Gives the atomic blocks inside this kind of BEGIN."""
        self.ensure_connection()
        mode, self.transaction_mode = self.transaction_mode, mode
        try:
            yield
        finally:
            self.transaction_mode = mode
