"""Turns an SQLite file into a data directory of the same name.

The directory is built under another name. Renaming the file is the commit: before that, the file is untouched and a conversion
starts again, and after it, whoever opens the path completes the remaining renames.
"""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import os
import struct
from collections.abc import Iterator

from ._errors import cannot_open
from ._node import Node
from ._ownership import FileLock

_BUILDING, _CONVERTED, _ORIGINAL = ".ferrolite-converting", ".ferrolite-converted", ".original"
# Names the place of the original, in the new directory.
_NOTE = "original"
_COMPANIONS = ("-wal", "-journal", "-shm")
# The bytes that SQLite's connections lock.
_LOCKED_BYTES = 1 << 30, 512
# Some builds of Python lack this constant of Linux.
_F_OFD_SETLK = 37


@contextlib.contextmanager
def excluding_others(path: str) -> Iterator[None]:
    """Waits for a conversion of the path in another process, and completes one that was interrupted."""
    with contextlib.ExitStack() as stack:
        if os.path.isfile(path) or os.path.isdir(path + _CONVERTED):
            stack.enter_context(contextlib.closing(FileLock(os.path.dirname(path)))).exclude()
            _complete(path)
        yield


@contextlib.contextmanager
def _without_other_users(path: str) -> Iterator[None]:
    """This kind of lock also conflicts with the connections of this process, and outlasts other descriptors."""
    with open(path, "r+b") as file:
        try:
            fcntl.fcntl(file, _F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, *_LOCKED_BYTES, 0))
        except (BlockingIOError, PermissionError):
            raise cannot_open(f"{path} is in use; close its SQLite connections before converting it") from None
        yield


def _rename(old: str, new: str) -> None:
    os.rename(old, new)
    directory = os.open(os.path.dirname(new), os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def convert(path: str) -> None:
    import logging
    import shutil

    building = path + _BUILDING
    with _without_other_users(path):
        for leftover in (building, path + _CONVERTED):
            shutil.rmtree(leftover, ignore_errors=True)
        try:
            with Node(building) as node, contextlib.closing(node.connect()) as connection:
                notes = connection.import_file(path)
            suffixes = itertools.chain([_ORIGINAL], (f"{_ORIGINAL}{number}" for number in itertools.count(2)))
            free = (it for it in suffixes if not any(os.path.lexists(path + it + end) for end in ("", *_COMPANIONS)))
            with open(os.path.join(building, _NOTE), "w") as note:
                note.write(next(free))
                note.flush()
                os.fsync(note.fileno())
        except BaseException:
            shutil.rmtree(building, ignore_errors=True)
            raise
        _rename(building, path + _CONVERTED)
        _rename(path, _original(path))
        _complete(path)
    for text in notes:
        logging.getLogger("ferrolite").warning("converted %s: %s", path, text)


def _original(path: str) -> str:
    with open(os.path.join(path + _CONVERTED, _NOTE)) as note:
        return path + note.read()


def _complete(path: str) -> None:
    """Finishes a conversion that has moved the file away."""
    if os.path.lexists(path) or not os.path.isdir(path + _CONVERTED):
        return
    for companion in _COMPANIONS:
        if os.path.lexists(path + companion):
            _rename(path + companion, _original(path) + companion)
    _rename(path + _CONVERTED, path)
    os.unlink(os.path.join(path, _NOTE))
