"""Rows whose columns can be read by name."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ._cursor import Cursor


class Row:
    """A row factory: a sequence whose items also have case-insensitive names."""

    __slots__ = ("_description", "_values")

    def __init__(self, cursor: Cursor, values: tuple[Any, ...], /) -> None:
        if not isinstance(values, tuple) or not hasattr(type(cursor), "description"):
            raise TypeError("Row() takes a cursor and a tuple")
        self._description = cursor.description or ()
        self._values = values

    def keys(self) -> list[str]:
        """Returns the column names."""
        return [column[0] for column in self._description]

    def __getitem__(self, key: int | str | slice) -> Any:
        if not isinstance(key, str):
            try:
                return self._values[key]
            except TypeError:
                raise IndexError("Index must be int or string") from None
        # As in SQL, only ASCII letters match in another case, and the first match wins.
        folded = key.lower() if key.isascii() else None
        for column, value in zip(self._description, self._values, strict=False):
            name = column[0]
            if name == key or (name.lower() == folded and name.isascii()):
                return value
        raise IndexError("No item with that key")

    def __len__(self) -> int:
        return len(self._values)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Row):
            return NotImplemented
        return self._description == other._description and self._values == other._values

    def __hash__(self) -> int:
        return hash((self._description, self._values))

    def __repr__(self) -> str:
        return f"<ferrolite.Row {dict(zip(self.keys(), self._values, strict=False))!r}>"


Sequence.register(Row)
