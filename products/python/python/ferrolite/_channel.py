"""The one stream of requests and results that all cursors of a connection share.

A query's rows arrive in parts, as its cursor asks for them. Before another statement can run, the unread parts move to a
temporary file.
"""

from __future__ import annotations

import contextlib
import marshal
import threading
from collections.abc import Callable, Iterator
from typing import IO, TYPE_CHECKING, Any

from . import _codes as codes
from ._errors import Error, ProgrammingError, UnavailableError, create
from ._native import Runs, Statement
from ._values import adapted_plain_types, bind, literal

if TYPE_CHECKING:
    from ._native import Lease, _Part
    from ._sources import Source

Rows = list[tuple[Any, ...]]

_CACHED_STATEMENTS = 512
# A longer text is not cached.
_CACHED_CHARACTERS = 16 << 10
# More of a result's unread rows go to disk.
_BUFFERED_BYTES = 1 << 20
_LENGTH_BYTES = 8

# Recent statements by their text: those that only read, and the others.
reads: dict[str, Statement] = {}
_others: dict[str, Statement] = {}


def statement_of(sql: str) -> Statement:
    if type(sql) is not str or len(sql) > _CACHED_CHARACTERS:
        return Statement(sql)
    statement = reads.get(sql) or _others.get(sql)
    if statement is None:
        statement = Statement(sql)
        cache = reads if statement.is_read else _others
        if len(cache) >= _CACHED_STATEMENTS:
            cache.clear()
        cache[sql] = statement
    return statement


class _Unread:
    """The rest of a result: parts that have been moved to a file, and then the end or an error."""

    def __init__(self) -> None:
        self.file: IO[bytes] | None = None
        self.error: Error | None = None


class Reader:
    """A cursor's access to the unread parts of its result. Dropping it stops the query."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._unread = channel.unread = _Unread()

    def next(self) -> Rows | None:
        """Returns the next part, or None at the end."""
        channel, unread = self._channel, self._unread
        with channel.lock:
            if channel.unread is unread:
                return channel.receive(unread)
            if unread.file is not None and (length := unread.file.read(_LENGTH_BYTES)):
                rows: Rows = marshal.loads(unread.file.read(int.from_bytes(length, "little")))
                return rows
            if unread.error is not None:
                raise unread.error
            return None

    def __del__(self) -> None:
        channel, unread = self._channel, self._unread
        if unread.file is not None:
            unread.file.close()
        # If the channel is in use, its next statement reads the rest.
        if channel.lock.acquire(blocking=False):
            try:
                if channel.unread is unread:
                    channel.abandon()
            finally:
                channel.lock.release()


class Channel:
    """See the module. The methods that send something require the lock."""

    def __init__(self, source: Source) -> None:
        self.source = source
        self.session = source.session()
        self.lock = threading.RLock()
        self.trace: Callable[[str], object] | None = None
        # The result that is still arriving.
        self.unread: _Unread | None = None
        # Sends the runs of the executemany() whose parameters are being produced.
        self.flush: Callable[[], None] | None = None
        # Whether transact() owns the transaction.
        self.is_guarded = False

    def run(self, statement: Statement, parameters: Any = ()) -> _Part:
        """Runs a statement, and returns the first part of its result."""
        if self.unread is not None or self.flush is not None or self.is_guarded:
            self._prepare(statement.ends_transaction)
        if adapted_plain_types or self.trace is not None:
            parameters = self._bind_early(statement, parameters)
        try:
            return self.session.run(statement, parameters, _bind)
        except UnavailableError as error:
            return self.source.retry(error, lambda: self.session.run(statement, parameters, _bind))

    def command(self, sql: str) -> Rows:
        """Runs a statement whose result is small."""
        return self.run(statement_of(sql))[1]

    def run_many(self, statement: Statement, parameters: Iterator[Any]) -> int:
        """Runs a statement for each item, in batches, and returns the number of changed rows."""
        self._prepare(False)
        runs, changed, outer = Runs(statement), 0, self.flush
        commits_before = self.session.commits()
        if adapted_plain_types or self.trace is not None:
            parameters = (self._bind_early(statement, item) for item in parameters)

        def flush() -> None:
            nonlocal changed
            self.flush = None
            try:
                self._prepare(False)
                changed += self.session.run_many(runs, commits_before)
            finally:
                self.flush = flush

        self.session.clear_interrupt()
        has_more, self.flush = True, flush
        try:
            while has_more:
                try:
                    # Outside a transaction, each run commits before the next is produced.
                    has_more = runs.fill(parameters, _bind, not self.session.in_transaction)
                finally:
                    flush()
        finally:
            self.flush = outer
        return changed

    def run_script(self, script: str) -> None:
        self._prepare(True)
        # Only a single statement can be repeated safely, so this one waits for the node.
        self.source.reach(lambda: self.session.run(statement_of("SELECT 1"), (), _bind))
        self.session.run_script(script, self.trace)

    def abandon_transaction(self) -> None:
        self._prepare(True)
        self.session.abandon_transaction()

    def fence(self, lease: Lease) -> None:
        self._prepare(False)
        self.session.fence(lease)

    def receive(self, unread: _Unread) -> Rows:
        """Returns the next part of the result that is arriving."""
        try:
            _, rows, summary = self.session.next()
        except BaseException as error:
            unread.error = error if isinstance(error, Error) else _interrupted()
            self.abandon()
            raise
        if summary is not None:
            self.unread = None
        return rows

    def abandon(self) -> None:
        self.unread = None
        # The session may be closed, inherited or in a call. Its next statement discards the rest anyway.
        with contextlib.suppress(ProgrammingError):
            self.session.abandon()

    def _bind_early(self, statement: Statement, parameters: Any) -> _Bound:
        values = _Bound(bind(statement, parameters))
        if self.trace is not None:
            self.trace(statement.expand([literal(value) for value in values]))
        return values

    def _prepare(self, may_end_transaction: bool) -> None:
        """Completes what must precede the next statement."""
        if self.is_guarded and (may_end_transaction or not self.session.in_transaction):
            raise ProgrammingError("only transact() may end its transaction: return to commit, or raise to roll back")
        if self.flush is not None:
            self.flush()
        if self.unread is not None:
            self._store(self.unread)

    def _store(self, unread: _Unread) -> None:
        import tempfile

        file = unread.file = tempfile.SpooledTemporaryFile(_BUFFERED_BYTES)  # noqa: SIM115 (the reader closes it)
        try:
            while self.unread is unread:
                part = marshal.dumps(self.receive(unread))
                file.write(len(part).to_bytes(_LENGTH_BYTES, "little") + part)
            file.seek(0)
        except Error as error:
            # The query's own error belongs to its cursor.
            file.seek(0)
            if error.sqlite_errorcode == codes.SQLITE_INTERRUPT:
                raise
        except BaseException:
            # The file may end in the middle of a part.
            unread.file, unread.error = None, _interrupted()
            self.abandon()
            file.close()
            raise


class _Bound(list[Any]):
    """Parameters that have been adapted already."""


def _bind(statement: Statement, parameters: Any) -> list[Any]:
    return parameters if type(parameters) is _Bound else bind(statement, parameters)


def _interrupted() -> Error:
    return create("server", "interrupted", codes.SQLITE_INTERRUPT)
