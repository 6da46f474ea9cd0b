"""The lock and the socket in the directory of a node without network settings."""

from __future__ import annotations

import fcntl
import os
import weakref

from ._errors import OperationalError

OWNER_LOCK = "owner.lock"
_SOCKET = "socket"
# The longest path of a Unix socket on Linux and macOS.
_MAX_SOCKET_BYTES = 103

_locks: weakref.WeakSet[FileLock] = weakref.WeakSet()
# Descriptors of directories whose own path is too long for a socket, by device and inode.
_aliases: dict[tuple[int, int], int] = {}


class DirectoryInUseError(OperationalError):
    """Another node has the data directory."""


class FileLock:
    """An advisory lock of a file or directory between processes, which a child of fork() does not keep."""

    def __init__(self, path: str) -> None:
        self._path = path
        flags = os.O_RDONLY if os.path.isdir(path) else os.O_RDWR | os.O_CREAT
        self._descriptor: int | None = os.open(path, flags, 0o600)
        _locks.add(self)

    def _apply(self, operation: int) -> None:
        if self._descriptor is not None:
            fcntl.flock(self._descriptor, operation)

    def share(self) -> None:
        self._apply(fcntl.LOCK_SH)

    def exclude(self) -> None:
        self._apply(fcntl.LOCK_EX)

    def try_exclude(self) -> bool:
        try:
            self._apply(fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True

    def unlock(self) -> None:
        self._apply(fcntl.LOCK_UN)

    def is_current(self) -> bool:
        """Whether the path still names the locked file."""
        try:
            return self._descriptor is not None and os.path.samestat(os.fstat(self._descriptor), os.stat(self._path))
        except FileNotFoundError:
            return False

    def close(self) -> None:
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            os.close(descriptor)


def _close_inherited_locks() -> None:
    for lock in list(_locks):
        lock.close()


os.register_at_fork(after_in_child=_close_inherited_locks)


def advertised_address(directory: str) -> str:
    """Returns the node's address in its cluster of one. It cannot be mistaken for that of another node."""
    return "unix:" + os.fsencode(os.path.join(directory, _SOCKET)).decode(errors="replace")


def socket_address(directory: str) -> str:
    """Returns the address at which this process can bind or reach the node's socket."""
    return f"unix:{socket_path(directory, _SOCKET)}"


def socket_path(directory: str, name: str) -> str:
    path = os.path.join(directory, name)
    if len(os.fsencode(path)) > _MAX_SOCKET_BYTES or not path.isprintable():
        status = os.stat(directory)
        key = status.st_dev, status.st_ino
        if key not in _aliases:
            _aliases[key] = os.open(directory, os.O_RDONLY)
        path = f"/proc/self/fd/{_aliases[key]}/{name}"
    return path
