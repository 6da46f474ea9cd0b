"""The adapters for Python, and for the shell. Their messages are described in src/protocol.rs.

An adapter is a connection with its own thread. It imports its client, because the clients are installed in different directories.
"""

import asyncio
import collections
import contextlib
import importlib.util
import json
import logging
import os
import re
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor


def describe(error):
    """Includes the error during whose handling this one was raised, as a traceback does."""
    earlier = error.__context__
    return f"{type(error).__name__} {error} {describe(earlier) if earlier else ''}"


class Adapter:
    """A DB-API connection in autocommit mode, unless a subclass says otherwise. `step` returns rows."""

    def __init__(self, request):
        self.request = request
        self.servers, self.database = request["servers"], request["database"]
        self.path = f"{self.servers[0]}/{self.database}"
        self.db = self.connect()

    def step(self, sql):
        cursor = self.db.cursor()
        cursor.execute(sql)
        return cursor.fetchall()

    def statement(self, sql):
        return self.step(sql)

    def shared(self, sql):
        return self.step(sql)

    def sequence(self, sql):
        self.db.cursor().executescript(sql)

    def transaction(self):
        self.step("BEGIN IMMEDIATE")

    def deferred(self):
        self.step("BEGIN")

    def commit(self):
        self.db.commit()

    def rollback(self):
        self.db.rollback()

    def close(self):
        self.db.close()

    @staticmethod
    def classify(error):
        """Returns what the documentation promises for an error."""
        text = describe(error)
        if "partly applied" in text:
            return "partial"
        if re.search("leadership lost|unknown|may or may not|AmbiguousCommitError|TimeoutError", text):
            return "unknown"
        no_effect = ('SQLITE_|STREAM_EXPIRED|NOT_LEADER|LEADER_CHANGED|not leader|rolled back|constraint failed|database is locked|'
                     'not retried on another node|too large|infinite|one statement at a time|{"error"')
        return "failed" if re.search(no_effect, text) else "unknown"


class Blocks(Adapter):
    """A client whose transactions are `with` blocks, so that a commit cannot be repeated."""

    block = failure = None

    def deferred(self):
        self.block, self.failure = contextlib.ExitStack(), None
        self.block.enter_context(self.atomic())

    def commit(self):
        try:
            self.block.close()
        except Exception as error:  # noqa: BLE001
            self.failure = error
        if self.failure:
            raise self.failure

    def rollback(self):
        with contextlib.suppress(InterruptedError), self.block:
            raise InterruptedError


class LibsqlPython(Adapter):
    def connect(self):
        import libsql

        return libsql.connect(f"http://{self.path}/", isolation_level=None)


class ReplicaPython(LibsqlPython):
    def connect(self):
        import libsql

        db = libsql.connect(f"{tempfile.mkdtemp()}/db", sync_url=f"http://{self.path}", isolation_level=None)
        db.sync()
        return db

    def statement(self, sql):
        if sql.startswith("SELECT"):
            self.db.sync()
        return self.step(sql)


class LibsqlClient(Adapter):
    def connect(self):
        from libsql_client import dbapi2

        return dbapi2.connect(f"ws://{self.path}", isolation_level=None)


class Django(Blocks):
    def connect(self):
        from django import setup
        from django.conf import settings
        from django.db import connection, transaction

        if not settings.configured:
            settings.configure(DATABASES={"default": {"ENGINE": "libsql.db.backends.sqlite3", "NAME": f"ws://{self.path}"}})
            setup()
        self.atomic = transaction.atomic
        return connection


class SqlalchemyDqlite(Blocks):
    # By default the driver repeats a lock timeout for about a minute.
    url = "dqlite://{}?busy_timeout=0"

    def connect(self):
        import sqlalchemy as sa

        db = sa.create_engine(self.url.format(self.path), poolclass=sa.NullPool).connect()
        self.atomic = db.begin
        return db

    def step(self, sql):
        result = self.db.exec_driver_sql(sql)
        # libSQL's driver claims that every statement returns rows.
        return result.all() if re.search("^SELECT|RETURNING", sql) else []

    def statement(self, sql):
        with self.atomic():
            return self.step(sql)

    sequence = statement


class SqlalchemyLibsql(SqlalchemyDqlite):
    url = "sqlite+libsql://{}/"

    def deferred(self):
        super().deferred()
        # Like sqlite3, the driver would begin only at the first write.
        self.step("BEGIN")

    def sequence(self, sql):
        # The driver's execute() silently drops all statements but the first.
        self.db.connection.cursor().executescript(sql)


class Alembic(SqlalchemyDqlite):
    def step(self, sql):
        from alembic.ddl.sqlite import SQLiteImpl
        from alembic.migration import MigrationContext
        from alembic.operations import Operations

        class DqliteImpl(SQLiteImpl):
            __dialect__ = "dqlite"

        return super().step(sql) if sql.startswith("SELECT") else Operations(MigrationContext.configure(self.db)).execute(sql)


class Pyrqlite(Adapter):
    """`executemany` is omitted, because it only logs errors."""

    def connect(self):
        from pyrqlite import dbapi2

        host, port = self.servers[0].split(":")
        return dbapi2.connect(host=host, port=int(port))

    def follower_read(self, sql):
        return self.db.cursor().execute(sql, consistency="linearizable").fetchall()

    def step(self, sql):
        cursor = self.db.cursor().execute(sql)
        # After an UPDATE, fetchall() never returns.
        return cursor.fetchall() if sql.startswith("SELECT") else []

    batch = sequence = step


class Task:
    """One asyncio task, which awaits whatever it is given."""

    def __init__(self):
        self.loop, self.calls = asyncio.new_event_loop(), asyncio.Queue()
        self.task = self.loop.create_task(self.serve())

    async def serve(self):
        while True:
            awaitable, seconds, done = await self.calls.get()
            try:
                async with asyncio.timeout(seconds):
                    result = await awaitable
                done.set_result(result)
            except Exception as error:  # noqa: BLE001
                done.set_exception(error)

    def run(self, awaitable, seconds=None):
        done = self.loop.create_future()
        self.calls.put_nowait((awaitable, seconds, done))
        return self.loop.run_until_complete(done)

    def finish(self, awaitable):
        try:
            self.run(awaitable)
        finally:
            self.task.cancel()
            self.loop.run_until_complete(asyncio.wait([self.task]))
            self.loop.close()


class DqliteClient(Blocks):
    def connect(self):
        from dqliteclient import ClusterClient

        self.task = Task()
        return self.task.run(ClusterClient.from_addresses(self.servers).connect(database=self.database))

    def step(self, sql):
        if re.search("^SELECT|RETURNING", sql):
            return [list(row.values()) for row in self.task.run(self.db.fetch(sql))]
        return self.task.run(self.db.execute(sql))

    sequence = step

    @contextlib.contextmanager
    def atomic(self):
        block = self.db.transaction()
        self.task.run(block.__aenter__())
        try:
            yield
        finally:
            self.task.run(block.__aexit__(*sys.exc_info()))

    def rollback(self):
        super().rollback()
        # The client does not roll back after a failed COMMIT.
        if self.db.in_transaction:
            self.step("ROLLBACK")

    def close(self):
        self.task.finish(self.db.close())


class NativeFinder:
    """Finds the module that cargo has built."""

    @staticmethod
    def find_spec(name, *_):
        return importlib.util.spec_from_file_location(name, os.environ["NATIVE_MODULE"]) if name == "ferrolite._native" else None


class Python(Adapter):
    def url(self):
        return f"ferrolite://{','.join(self.servers)}/{self.database}"

    def connect(self):
        import ferrolite

        db = ferrolite.connect(self.url(), isolation_level=None, check_same_thread=False)
        db.execute("PRAGMA foreign_keys = ON")
        return db

    def shared(self, sql):
        with ThreadPoolExecutor() as other:
            return other.submit(self.step, sql).result()

    def transact(self, _):
        def body(db):
            rows = []
            for statement in self.request["statements"]:
                with contextlib.suppress(*[db.IntegrityError] * (statement["kind"] == "ignored")):
                    rows += self.step(statement["sql"])
            return rows

        return self.db.transact(body)

    @staticmethod
    def classify(error):
        outcomes = {"PartlyAppliedError": "partial", "OutcomeUnknownError": "unknown", "TimeoutError": "unknown"}
        return outcomes.get(type(error).__name__, "failed")


class PythonAsyncio(Python):
    def connect(self):
        import ferrolite.aio

        self.task = Task()
        db = self.task.run(ferrolite.aio.connect(self.url(), isolation_level=None))
        self.task.run(db.execute("PRAGMA foreign_keys = ON"))
        return db

    def run(self, awaitable):
        cancel = self.request["cancel"]
        return self.task.run(awaitable, cancel and cancel.get("milliseconds", 0) / 1000)

    def step(self, sql):
        return self.run(self.db.execute_fetchall(sql))

    def shared(self, sql):
        return self.run(asyncio.ensure_future(self.db.execute_fetchall(sql), loop=self.task.loop))

    def sequence(self, sql):
        self.run(self.db.executescript(sql))

    def commit(self):
        self.run(self.db.commit())

    def rollback(self):
        self.run(self.db.rollback())

    def close(self):
        self.task.finish(self.db.close())


class Shell(Adapter):
    def connect(self):
        command = [os.environ["SERVER_PROGRAM"], "shell", self.database, "--servers", ",".join(self.servers), "--continue-on-error"]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")

    def step(self, sql):
        print(f"{sql};\n.print end", file=self.db.stdin, flush=True)
        lines = list(iter(lambda: next(self.db.stdout).rstrip("\n"), "end"))
        if any(line.lower().startswith("error") for line in lines):
            raise RuntimeError(" ".join(lines))
        return [lines[-1:]]

    sequence = step

    def commit(self):
        self.step("COMMIT")

    def rollback(self):
        self.step("ROLLBACK")

    def close(self):
        self.db.communicate()


def call(adapter, request):
    number, method, statements = request["connection"], request["method"], request["statements"]
    if number not in connections:
        if method in ("close", "rollback"):
            return []
        connections[number] = adapter(request)
    connection = connections.pop(number) if method == "close" else connections[number]
    connection.request = request
    arguments = ["; ".join(it["sql"] for it in statements)] if statements else []
    rows = getattr(connection, method.replace("-", "_"))(*arguments)
    return [str(row[0]) for row in rows] if any(it["kind"] == "read" for it in statements) else []


def serve(adapter, request):
    try:
        report = {"outcome": "ok", "values": call(adapter, request)}
    except BaseException as error:  # noqa: BLE001  # A panic of a native module is a report too.
        is_cancelled = request["cancel"] and isinstance(error, TimeoutError)
        report = {"outcome": adapter.classify(error), "error": "cancelled" if is_cancelled else describe(error)}
    with output:
        print(json.dumps({"connection": request["connection"], **report}), flush=True)


logging.disable()
sys.meta_path.insert(0, NativeFinder)
connections, threads, output = {}, collections.defaultdict(lambda: ThreadPoolExecutor(1)), threading.Lock()
for message in map(json.loads, sys.stdin):
    threads[message["connection"]].submit(serve, globals()[sys.argv[1].title().replace("-", "")], message)
os._exit(0)
