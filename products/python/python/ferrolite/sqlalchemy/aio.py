"""The dialect ferrolite+aio, for SQLAlchemy's asyncio extension."""

from __future__ import annotations

from typing import Any

from sqlalchemy import pool, util
from sqlalchemy.connectors import asyncio as adapters
from sqlalchemy.dialects.sqlite.base import SQLiteExecutionContext
from sqlalchemy.engine import URL

import ferrolite
import ferrolite.aio

from . import Dialect


class _Connection(adapters.AsyncAdapt_terminate, adapters.AsyncAdapt_dbapi_connection):
    __slots__ = ()
    _connection: Any

    @property
    def isolation_level(self) -> Any:
        return self._connection.isolation_level

    @isolation_level.setter
    def isolation_level(self, level: str | None) -> None:
        util.await_(self._connection.run(lambda it: setattr(it, "isolation_level", level)))

    def create_function(self, *arguments: Any, **options: Any) -> None:
        util.await_(self._connection.create_function(*arguments, **options))

    def _is_reusable(self) -> bool:
        return bool(self._connection._is_reusable())

    async def _terminate_graceful_close(self) -> None:
        await self._connection.close()

    def _terminate_force_close(self) -> None:
        self._connection.stop()


class _Module(adapters.AsyncAdapt_dbapi_module):
    """The package, with a connect() whose result SQLAlchemy can use in its greenlets."""

    def __getattr__(self, name: str) -> Any:
        return getattr(ferrolite, name)

    def connect(self, *arguments: Any, **options: Any) -> _Connection:
        create = options.pop("async_creator_fn", ferrolite.aio.connect)
        return _Connection(self, util.await_(create(*arguments, **options)))


class _ExecutionContext(SQLiteExecutionContext):
    def create_server_side_cursor(self) -> Any:
        return self._dbapi_connection.cursor(server_side=True)


class AsyncDialect(Dialect):
    driver = "aio"
    supports_statement_cache = True
    is_async = True
    has_terminate = True
    supports_server_side_cursors = True
    execution_ctx_cls = _ExecutionContext

    @classmethod
    def import_dbapi(cls) -> Any:
        if "__init__" not in vars(adapters.AsyncAdapt_dbapi_module):
            raise ImportError("ferrolite+aio requires SQLAlchemy 2.1 or later")
        return _Module(ferrolite.aio, dbapi_module=ferrolite)

    @classmethod
    def get_pool_class(cls, url: URL) -> type[pool.Pool]:
        return pool.AsyncAdaptedQueuePool if cls._is_url_file_db(url) else pool.StaticPool

    def get_driver_connection(self, connection: Any) -> Any:
        return connection._connection

    def do_terminate(self, dbapi_connection: Any) -> None:
        dbapi_connection.terminate()
