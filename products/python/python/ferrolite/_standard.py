"""The native part of the sqlite3 module, whose exceptions and adapters this package shares."""

from typing import Any


class _Absent:
    """Takes its place in a Python that was built without SQLite."""

    def __init__(self) -> None:
        self.adapters: dict[object, object] = {}
        self.converters: dict[object, object] = {}

    def __getattr__(self, name: str) -> type:
        return type(name, (Exception,), {})


module: Any
try:
    import _sqlite3

    module = _sqlite3
except ImportError:
    module = _Absent()
