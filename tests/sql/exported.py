"""Checks with stock SQLite the file that a node exports."""

import contextlib
import os
import sqlite3
import struct
import tempfile

import protocol

DUMP = 15


def download(address: str, name: str, timeout_s: float) -> bytes:
    """The database file; it is the first of the two files in the response, and the second is always empty."""
    with contextlib.closing(protocol.Connection(address, timeout_s)) as connection:
        _, body = connection.call(DUMP, protocol.text(name))
    end = body.index(b"\0", 8) + 1
    start = end + -end % 8
    (size,) = struct.unpack_from("<Q", body, start)
    return bytes(body[start + 8 : start + 8 + size])


def faults(database: sqlite3.Connection) -> list[str]:
    """Loads the schema and runs `integrity_check`; returns what SQLite reports."""
    try:
        database.execute("SELECT count(*) FROM main.sqlite_schema").fetchall()
        return [row[0] for row in database.execute("PRAGMA main.integrity_check") if row[0] != "ok"]
    except sqlite3.Error as error:
        return [str(error)]


def check(address: str, name: str, timeout_s: float) -> list[str]:
    """Exports a database and returns the faults of the file."""
    try:
        content = download(address, name, timeout_s)
    except (protocol.Failure, OSError) as error:
        return [f"the export failed: {error}"]
    with tempfile.TemporaryDirectory(prefix="sql-export-") as directory:
        path = os.path.join(directory, "exported.sqlite")
        with open(path, "wb") as file:
            file.write(content)
        with contextlib.closing(sqlite3.connect(path)) as database:
            return faults(database)
