"""The nodes that connect() starts for a path or for ":memory:".

Several processes can open one directory. The owner runs the node, and the others are guests that use its socket. When
the owner exits, a guest takes over. A guest holds a shared lock, so that an owner keeps the node running for it.
"""

from __future__ import annotations

import itertools
import os
import threading

from . import _process
from ._errors import cannot_open
from ._node import Node
from ._ownership import OWNER_LOCK, DirectoryInUseError, FileLock, socket_address

_GUEST_LOCK = "guest.lock"
# A single program may leave its transaction open for as long as it likes, as with SQLite.
_OPTIONS = {"idle_transaction_ms": 0, "idle_writer_ms": 0}


class _State:
    """What a child of fork() must not inherit."""

    def __init__(self) -> None:
        self.process = os.getpid()
        self.lock = threading.RLock()
        self.directories: dict[str, Directory] = {}
        self.temporary_node: Node | None = None
        self.shared: dict[str, Temporary] = {}


_current = _State()


def _state() -> _State:
    global _current
    if _current.process != os.getpid():
        _current = _State()
    return _current


class Directory:
    """A data directory that connections of this process have open."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._guests = FileLock(os.path.join(path, _GUEST_LOCK))
        # One item for each connection. A finalizer can remove one without a lock.
        self._connections: list[None] = []
        self._node: Node | None = None
        self.keeps_running = False

    @staticmethod
    def open(location: str, may_create: bool) -> Directory:
        path, state = os.path.realpath(location), _state()
        with state.lock:
            try:
                _prepare(path, may_create)
                directory = state.directories.get(path)
                if directory is not None and not directory._guests.is_current():
                    # The program has deleted the directory, and expects a new database.
                    directory._stop()
                    directory = None
                if directory is None:
                    directory = state.directories[path] = Directory(path)
            except OSError as error:
                raise cannot_open(f"{location}: {error.strerror}") from error
            directory._connections.append(None)
            return directory

    def node(self) -> Node | None:
        """Returns the node if this process is the owner, or can become it."""
        with _state().lock:
            node = self._node or _process.node_in(self._path)
            if node is None:
                self._guests.share()
                try:
                    node = self._node = Node(self._path, **_OPTIONS)  # type: ignore[arg-type]
                except DirectoryInUseError:
                    return None
                self._guests.unlock()
            return node

    def socket(self) -> str:
        return socket_address(self._path)

    def release(self, may_wait: bool) -> None:
        self._connections.pop()
        if not may_wait or self.keeps_running:
            return
        state = _state()
        with state.lock:
            if not self._connections and (self._node is None or self._guests.try_exclude()):
                self._stop()
                if state.directories.get(self._path) is self:
                    del state.directories[self._path]

    def _stop(self) -> None:
        node, self._node = self._node, None
        try:
            if node is not None:
                node.close()
        finally:
            self._guests.close()


def stop_directory(location: str) -> None:
    """Stops the node that connect() has started for a directory, if there is one."""
    state = _state()
    with state.lock:
        directory = state.directories.pop(os.path.realpath(location), None)
        if directory is not None:
            directory._stop()


def _prepare(path: str, may_create: bool) -> None:
    """Creates the directory, and refuses a path that holds something else."""
    if os.path.isfile(path):
        if os.path.getsize(path) > 0 or not may_create:
            raise cannot_open(
                f"{path} is a file, but Ferrolite keeps a database in a directory. "
                f"To copy an SQLite file, run ferrolite.connect(NEW_PATH).import_file({path!r})"
            )
        os.unlink(path)
    if may_create and not os.path.exists(path):
        try:
            os.mkdir(path, 0o700)
        except FileExistsError:
            pass
    names = set(os.listdir(path)) - {"lost+found"}
    if (names or not may_create) and names.isdisjoint({"LOCK", OWNER_LOCK, _GUEST_LOCK}):
        raise cannot_open(f"{path} is a directory that holds no Ferrolite database")


class Temporary:
    """A database on the process's temporary node. It is deleted with its last connection."""

    _numbers = itertools.count(1)

    def __init__(self, node: Node, shared_name: str | None) -> None:
        self.node = node
        self.database = f"temporary-{next(self._numbers)}"
        self._shared_name = shared_name
        self._connections: list[None] = []

    @staticmethod
    def open(shared_name: str | None) -> Temporary:
        state = _state()
        with state.lock:
            if state.temporary_node is None:
                path = _process.temporary_directory()
                state.temporary_node = Node(path, **_OPTIONS)  # type: ignore[arg-type]
            temporary = None if shared_name is None else state.shared.get(shared_name)
            if temporary is None or not temporary._connections:
                temporary = Temporary(state.temporary_node, shared_name)
            if shared_name is not None:
                state.shared[shared_name] = temporary
            temporary._connections.append(None)
            return temporary

    def release(self) -> bool:
        """Returns whether that was the last connection."""
        self._connections.pop()
        if self._connections:
            return False
        if self._shared_name is not None and _state().shared.get(self._shared_name) is self:
            _state().shared.pop(self._shared_name, None)
        return True
