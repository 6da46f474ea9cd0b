"""A database backend for Django: "ENGINE": "ferrolite.django".

NAME is anything that ferrolite.connect() accepts. OPTIONS holds that function's options, and those of Django's SQLite
backend. Its "node" may also be a function that returns a node, or None in a process that runs none.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from django.db import DEFAULT_DB_ALIAS, ProgrammingError, connections, transaction
from django.db.utils import DatabaseError

import ferrolite

from .._retry import Retries

_T = TypeVar("_T")


class OutcomeUnknownError(DatabaseError, ferrolite.OutcomeUnknownError):
    """A write or commit may or may not have taken effect."""


def transact(
    function: Callable[[], _T], *, using: str = DEFAULT_DB_ALIAS, timeout: float = 10.0, concurrent: bool | None = None
) -> _T:
    """Calls function in an atomic block that holds the write lock, and returns its result.

    If a failover or another writer makes the block fail, it is repeated for up to timeout seconds. An unknown outcome is
    never retried.

    A concurrent block holds no lock, and is repeated after a conflict. Its fourth attempt takes the lock. By default,
    blocks are concurrent if that is the database's transaction_mode.
    """
    wrapper = connections[using]
    if wrapper.in_atomic_block:
        # The enclosing block, for example that of a TestCase, decides about the commit.
        with transaction.atomic(using, durable=True):
            return function()
    if not wrapper.get_autocommit():
        raise ProgrammingError("transact() requires autocommit")
    retries = Retries(timeout, wrapper.has_concurrent_mode() if concurrent is None else concurrent)
    committed: list[bool] = []
    while True:
        try:
            with wrapper.transactions(retries.mode), transaction.atomic(using):
                # A failure in a later hook must not repeat the transaction.
                transaction.on_commit(lambda: committed.append(True), using)
                return function()
        except DatabaseError as error:
            pause = None if committed else retries.pause_after(error.__cause__)
            if pause is None:
                raise
        time.sleep(pause)
