"""A dialect for SQLAlchemy.

    ferrolite://a:9001/app?server=b:9001&server=c:9001    a cluster
    ferrolite:///app.db                                   a directory; with connect_args={"node": node}, a database
    ferrolite://                                          a temporary database

The query may also have the options of ferrolite.connect(). For asyncio, the scheme is ferrolite+aio.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from sqlalchemy import exc, pool, util
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.engine import URL

import ferrolite

from .._settings import SCHEME, Access

_OPTIONS: dict[str, Callable[[str], Any]] = {
    "check_same_thread": util.asbool,
    "detect_types": int,
    "isolation_level": str,
    "timeout": float,
    **dict.fromkeys(Access._fields, str),
}


class Dialect(SQLiteDialect_pysqlite):
    """Its name stays "sqlite", which selects the SQL of SQLAlchemy, Alembic and other packages."""

    driver = "ferrolite"
    supports_statement_cache = True
    _working_directory = ""

    @classmethod
    def import_dbapi(cls) -> Any:
        return ferrolite

    @classmethod
    def _is_url_file_db(cls, url: URL) -> bool:
        return bool(url.host or url.query.get("server") or url.database not in (None, "", ":memory:"))

    @classmethod
    def get_pool_class(cls, url: URL) -> type[pool.Pool]:
        return pool.QueuePool if cls._is_url_file_db(url) else pool.SingletonThreadPool

    def retrieve_dbapi_version(self, dbapi: Any) -> Any:
        return util.parse_version_string(ferrolite.__version__)

    def on_connect(self) -> Callable[[Any], None]:
        """The node has the functions that the SQLite dialect defines for each connection."""
        return lambda connection: None

    def create_connect_args(self, url: URL) -> tuple[list[Any], dict[str, Any]]:
        query = dict(url.normalized_query)
        hosts = [] if url.host is None else url.host.split(",")
        hosts = [f"[{host}]" if ":" in host else host for host in hosts]
        servers = [host if url.port is None else f"{host}:{url.port}" for host in hosts]
        servers += [server for servers in query.pop("server", ()) for server in servers.split(",")]
        if unknown := sorted(query.keys() - _OPTIONS.keys()):
            raise exc.ArgumentError(f"unknown options {unknown} in the URL; expected server or one of {list(_OPTIONS)}")
        options = {name: _OPTIONS[name](values[-1]) for name, values in query.items()}
        options.setdefault("check_same_thread", not self._is_url_file_db(url))
        options |= {name: value for name, value in (("user", url.username), ("password", url.password)) if value}
        if not servers:
            self._working_directory = os.getcwd()
            return [url.database or ":memory:"], options
        authority = ",".join(quote(server, safe=":[]") for server in servers)
        return [f"{SCHEME}{authority}/{quote(url.database or '', safe='')}"], options

    def connect(self, *arguments: Any, **options: Any) -> Any:
        # A later chdir() must not select another database. Only here is it known whether the name is a path.
        if arguments and options.get("node") is None and arguments[0] != ":memory:" and "://" not in arguments[0]:
            arguments = (os.path.join(self._working_directory, arguments[0]), *arguments[1:])
        return super().connect(*arguments, **options)

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        return connection is not None and not connection._is_reusable()
