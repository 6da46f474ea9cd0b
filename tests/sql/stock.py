"""Stock SQLite with the names and declared types of result columns, which Python's `sqlite3` does not report in full.

The C library behind that module is called directly. An automatic extension learns the handle of each new connection.
"""

import _sqlite3
import ctypes
import sqlite3

LIBRARY = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
LIBRARY.sqlite3_column_name.restype = LIBRARY.sqlite3_column_decltype.restype = ctypes.c_char_p
newest = ctypes.c_void_p()


@ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_void_p)
def note_handle(handle: int, _error: int, _routines: int) -> int:
    newest.value = handle
    return sqlite3.SQLITE_OK


class Connection(sqlite3.Connection):
    """A connection in autocommit mode."""

    def __init__(self, path: object = ":memory:", **options: object) -> None:
        LIBRARY.sqlite3_auto_extension(note_handle)
        super().__init__(path, isolation_level=None, **options)
        LIBRARY.sqlite3_cancel_auto_extension(note_handle)
        self.handle = ctypes.c_void_p(newest.value)

    def columns(self, sql: str) -> tuple[list[str], list[str | None]]:
        """Compiles a statement, and returns the names and the declared types of its result columns."""
        statement = ctypes.c_void_p()
        if LIBRARY.sqlite3_prepare_v2(self.handle, sql.encode(errors="surrogateescape"), -1, ctypes.byref(statement), None):
            raise sqlite3.OperationalError(f"does not compile: {sql}")
        positions = range(LIBRARY.sqlite3_column_count(statement))
        names = [LIBRARY.sqlite3_column_name(statement, nth).decode(errors="replace") for nth in positions]
        types = [LIBRARY.sqlite3_column_decltype(statement, nth) for nth in positions]
        LIBRARY.sqlite3_finalize(statement)
        return names, [declared.decode(errors="replace") if declared else None for declared in types]
