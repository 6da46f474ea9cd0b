"""Decides whether executemany() may read its parameters ahead, which lets it send them in batches.

After an error, the caller may resume an iterator, and would miss the items that were read but not run. Reading ahead is
invisible only if the caller can no longer reach any iterator that it advances.
"""

import gc
import itertools
import sys
from collections.abc import Collection, Iterable, Iterator
from types import CellType, FrameType, GeneratorType

_SAMPLES: tuple[Iterable[object], ...] = ([], (), range(0), {0}, {0: 0}, {0: 0}.values(), {0: 0}.items())
_OF_CONTAINERS = {type(iter(it)) for it in _SAMPLES}
_ADAPTERS = {zip, map, filter, enumerate, itertools.islice}


def references(parameters: object) -> int:
    """The number of references to an argument, besides a constant number that the calls themselves hold."""
    return sys.getrefcount(parameters)


def _calibrate() -> int:
    """Returns references() for an argument without a name, or 0 if this interpreter counts the same with a name."""

    def call(parameters: object) -> int:
        return references(parameters)

    named = iter(())
    return call(iter(())) if call(iter(())) < call(named) else 0


_UNNAMED = _calibrate()


def may_read_ahead(parameters: object, count: int) -> bool:
    """count is what references() has returned in the method that the application has called."""
    if not isinstance(parameters, Iterator):
        return isinstance(parameters, Collection)
    return count == _UNNAMED and _owns_its_sources(parameters)


def _owns_its_sources(iterator: object) -> bool:
    if type(iterator) in _OF_CONTAINERS:
        return True
    is_expression = isinstance(iterator, GeneratorType) and iterator.gi_code.co_name == "<genexpr>"
    if not is_expression and type(iterator) not in _ADAPTERS:
        return False
    sources = _sources(iterator)
    # The list, the loop's variable, the argument and the iterator refer to each.
    return bool(sources) and all(sys.getrefcount(it) <= 4 and _owns_its_sources(it) for it in sources)


def _sources(holder: object) -> list[object]:
    found: list[object] = []
    for it in gc.get_referents(holder):
        if isinstance(it, Iterator):
            found.append(it)
        elif isinstance(it, (CellType, FrameType)) or (type(it) is tuple and not isinstance(holder, CellType)):
            found += _sources(it)
    return found
