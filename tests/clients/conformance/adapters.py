"""The Python clients of matrix.py, which describes the protocol, and ferrolite-client through the shell.

    adapters.py CLIENT

Each adapter is a generator that yields once, when it is ready. It imports its client, because the clients are installed
in different directories.
"""

import asyncio
import contextlib
import json
import logging
import os
import subprocess
import sys


def dbapi(connection, job):
    """Runs a job on a DB-API connection in autocommit mode."""
    cursor = connection.cursor()
    cursor.execute("SELECT count(*) FROM t").fetchall()
    if job["mode"] == "transaction":
        cursor.execute("BEGIN")
        for sql in job["sql"]:
            cursor.execute(sql).fetchall()
        yield
        connection.commit()
    else:
        yield
        (cursor.executescript if job["mode"] == "script" else cursor.execute)(*job["sql"])


def libsql_python(job):
    import libsql

    with contextlib.closing(libsql.connect(f"http://{job['node']}/{job['database']}/", isolation_level=None)) as connection:
        yield from dbapi(connection, job)


def libsql_client(job):
    from libsql_client import dbapi2

    with contextlib.closing(dbapi2.connect(f"ws://{job['node']}/{job['database']}", isolation_level=None)) as connection:
        yield from dbapi(connection, job)


def django(job):
    from django import setup
    from django.conf import settings
    from django.db import connection, transaction

    if not settings.configured:
        name = f"ws://{job['node']}/{job['database']}"
        settings.configure(DATABASES={"default": {"ENGINE": "libsql.db.backends.sqlite3", "NAME": name}})
        setup()
    with contextlib.closing(connection):
        cursor = connection.cursor()
        if job["mode"] == "transaction":
            with transaction.atomic():
                for sql in job["sql"]:
                    cursor.execute(sql)
                yield
        else:
            yield
            (cursor.executescript if job["mode"] == "script" else cursor.execute)(*job["sql"])


def sqlalchemy(url, job, execute=lambda connection, sql: connection.exec_driver_sql(sql)):
    import sqlalchemy as sa

    is_transaction = job["mode"] == "transaction"
    with sa.create_engine(url, poolclass=sa.NullPool).begin() as connection:
        connection.exec_driver_sql("SELECT 1")
        if not is_transaction:
            yield
        for sql in job["sql"]:
            execute(connection, sql)
        if is_transaction:
            yield


def sqlalchemy_libsql(job):
    url = f"sqlite+libsql://{job['node']}/{job['database']}/"
    if job["mode"] == "script":
        # The driver's execute() silently drops all statements but the first.
        return sqlalchemy(url, job, lambda connection, sql: connection.connection.cursor().executescript(sql))
    return sqlalchemy(url, job)


def dqlite_url(job):
    # By default the driver repeats a lock timeout for about a minute.
    return f"dqlite://{job['leader']}/{job['database']}?busy_timeout=0"


def sqlalchemy_dqlite(job):
    return sqlalchemy(dqlite_url(job), job)


def alembic(job):
    from alembic.ddl.sqlite import SQLiteImpl
    from alembic.migration import MigrationContext
    from alembic.operations import Operations

    class DqliteImpl(SQLiteImpl):
        __dialect__ = "dqlite"

    def execute(connection, sql):
        Operations(MigrationContext.configure(connection)).execute(sql)

    return sqlalchemy(dqlite_url(job), job, execute)


def pyrqlite(job):
    from pyrqlite import dbapi2

    host, port = job["node"].split(":")
    with contextlib.closing(dbapi2.connect(host=host, port=int(port))) as connection:
        yield
        connection.cursor().execute("; ".join(job["sql"]))
        connection.commit()


def dqlite_client(job):
    from dqliteclient import connect

    async def write():
        connection = await connect(job["leader"], database=job["database"])
        try:
            if job["mode"] == "transaction":
                async with connection.transaction():
                    for sql in job["sql"]:
                        await (connection.fetch if "RETURNING" in sql else connection.execute)(sql)
                    yield
            else:
                yield
                (sql,) = job["sql"]
                await (connection.fetch if "RETURNING" in sql else connection.execute)(sql)
        finally:
            await connection.close()

    with asyncio.Runner() as runner, contextlib.suppress(StopAsyncIteration):
        steps = write()

        async def step():
            await anext(steps)

        while True:
            runner.run(step())
            yield


def ferrolite_client(job):
    command = [os.environ["SERVER_PROGRAM"], "shell", job["database"], "--servers", ",".join(job["servers"])]
    statements = "".join(f"{sql};\n" for sql in job["sql"])
    before, after = (f"BEGIN;\n{statements}", "COMMIT;\n") if job["mode"] == "transaction" else ("", statements)
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as shell:
        print(f"{before}SELECT 'ready';", file=shell.stdin, flush=True)
        if "ready\n" in shell.stdout:
            yield
        _, errors = shell.communicate(after)
    if shell.returncode != 0:
        raise RuntimeError(errors)


def main():
    logging.disable()
    adapter = globals()[sys.argv[1].replace("-", "_")]
    while line := sys.stdin.readline():
        try:
            for _ in adapter(json.loads(line)):
                print("ready", flush=True)
                sys.stdin.readline()
            print("ok", flush=True)
        except Exception as error:  # noqa: BLE001
            print("error", type(error).__name__, *str(error).split(), flush=True)


main()
