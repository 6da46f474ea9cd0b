"""Rows whose columns can be read by name."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ._cursor import Cursor, Description

# The names of the columns, and the position for each name as it is written and in lower case.
Layout = tuple[tuple[str, ...], dict[str, int]]


def _folded(name: str) -> str:
    """As in the sqlite3 module, only an ASCII name matches in another case."""
    return name.lower() if name.isascii() else name


def layout_of(description: Description | None) -> Layout:
    names = tuple(column[0] for column in description or ())
    positions: dict[str, int] = {}
    for position, name in enumerate(names):
        # The first match wins.
        positions[name] = positions.setdefault(_folded(name), position)
    return names, positions


class Row:
    """A row factory: a sequence whose items also have case-insensitive names."""

    __slots__ = ("_names", "_positions", "_values")

    def __init__(self, cursor: Cursor, values: tuple[Any, ...], /) -> None:
        try:
            self._names, self._positions = cursor._layout or cursor._lay_out()
        except AttributeError:
            if not hasattr(type(cursor), "description"):
                raise TypeError("Row() takes a cursor and a tuple") from None
            self._names, self._positions = layout_of(cursor.description)
        if not isinstance(values, tuple):
            raise TypeError("Row() takes a cursor and a tuple")
        self._values = values

    def keys(self) -> list[str]:
        """Returns the column names."""
        return list(self._names)

    def __getitem__(self, key: int | str | slice) -> Any:
        try:
            return self._values[self._positions[key] if isinstance(key, str) else key]
        except KeyError:
            position = self._positions.get(_folded(str(key)))
        except TypeError:
            raise IndexError("Index must be int or string") from None
        if position is None:
            raise IndexError("No item with that key")
        return self._values[position]

    def __len__(self) -> int:
        return len(self._values)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Row):
            return NotImplemented
        return self._names == other._names and self._values == other._values

    def __hash__(self) -> int:
        return hash((self._names, self._values))

    def __repr__(self) -> str:
        return f"<ferrolite.Row {dict(zip(self.keys(), self._values, strict=False))!r}>"


Sequence.register(Row)
