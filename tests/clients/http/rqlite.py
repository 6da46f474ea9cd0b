"""Checks of a server through rqlite's Python client, unmodified from PyPI.

    rqlite.py SERVERS

Prints as checks.py does. Where HTTP_CA names certificates, it speaks TLS, as the user HTTP_USER with HTTP_PASSWORD.
"""

import logging
import os
import ssl
import sys

import pyrqlite.dbapi2 as dbapi2

# The client logs each error that it raises.
logging.disable()
SERVERS = [server.split(":") for server in sys.argv[1].split(",")]


def connect(server, **options):
    host, port = server
    if "HTTP_CA" in os.environ:
        context = ssl.create_default_context(cafile=os.environ["HTTP_CA"])
        options |= {"scheme": "https", "ssl_context": context}
        options |= {"user": os.environ["HTTP_USER"], "password": os.environ["HTTP_PASSWORD"]}
    return dbapi2.connect(host=host, port=int(port), **options)


def tables_and_rows():
    with connect(SERVERS[0]).cursor() as cursor:
        cursor.execute("CREATE TABLE py(id INTEGER NOT NULL PRIMARY KEY, name TEXT)")
        cursor.executemany("INSERT INTO py(name) VALUES(?)", seq_of_parameters=(("a",), ("it's",)))
        assert cursor.rowcount == 2, cursor.rowcount
        cursor.execute("INSERT INTO py(name) VALUES(:name)", {"name": "c"})
        assert cursor.lastrowid == 3, cursor.lastrowid
        cursor.execute("SELECT name FROM py WHERE id = ?", (2,))
        assert cursor.fetchone()["name"] == "it's"


def any_node():
    for server in SERVERS:
        with connect(server).cursor() as cursor:
            cursor.execute("UPDATE py SET name = 'x' WHERE id > ?", (1,))
            assert cursor.rowcount == 2, cursor.rowcount
            # A linearizable read waits until this node has the rows that `none` reads.
            for level in ("linearizable", "none", "weak", "strong"):
                cursor.execute("SELECT id, name FROM py ORDER BY id", consistency=level)
                assert len(cursor.fetchall()) == 3


def declared_types():
    with connect(SERVERS[1], detect_types=dbapi2.PARSE_DECLTYPES).cursor() as cursor:
        cursor.execute("CREATE TABLE types(at TIMESTAMP, day DATE, is_on BOOLEAN, r REAL)")
        cursor.execute("INSERT INTO types VALUES('2004-02-14 07:15:00.5', '2004-02-14', 1, 0.5)")
        cursor.execute("SELECT * FROM types")
        row = tuple(cursor.fetchone())
        assert (row[0].microsecond, row[1].day, row[2], row[3]) == (500000, 14, True, 0.5), row
        cursor.execute("SELECT at, s, rank() OVER () FROM types, (SELECT upper('Kiel') AS s FROM types GROUP BY r)")
        assert tuple(cursor.fetchone()) == (row[0], "KIEL", 1)


def errors():
    with connect(SERVERS[2]).cursor() as cursor:
        for sql in ("INSERT INTO py(id) VALUES (1)", "SELECT * FROM nowhere"):
            try:
                cursor.execute(sql)
            except dbapi2.Error as error:
                assert "UNIQUE constraint failed: py.id" in str(error) or "no such table: nowhere" in str(error), error
            else:
                raise AssertionError(f"{sql} succeeded")


def a_failed_commit_of_many_rows():
    with connect(SERVERS[2]).cursor() as cursor:
        cursor.execute("CREATE TABLE child(parent REFERENCES py DEFERRABLE INITIALLY DEFERRED)")
        try:
            cursor.executemany("INSERT INTO child VALUES (?)", [(1,), (99,)])
        except TypeError:  # executemany only logs errors, but cannot add up the null row counts.
            assert cursor.execute("SELECT * FROM child").fetchall() == []
        else:
            raise AssertionError("executemany succeeded")


def session_state_is_refused() -> None:
    for server in SERVERS:
        with connect(server).cursor() as cursor:
            cursor.execute("PRAGMA foreign_keys = ON")
            for sql in ("PRAGMA foreign_keys = OFF", "BEGIN", "SAVEPOINT a", "ROLLBACK", "CREATE TEMP TABLE scratch(a)"):
                try:
                    cursor.execute(sql)
                except dbapi2.Error as error:
                    assert "request" in str(error) or "within a transaction" in str(error), error
                else:
                    raise AssertionError(f"{sql} succeeded")


for check in (tables_and_rows, any_node, declared_types, errors, a_failed_commit_of_many_rows, session_state_is_refused):
    name = "rqlite's python client: " + check.__name__.replace("_", " ")
    try:
        check()
    except Exception as error:  # Whatever went wrong is the check's result.
        print(f"not ok - {name}: {type(error).__name__} {' '.join(str(error).split())}", flush=True)
    else:
        print(f"ok - {name}", flush=True)
print("end")
