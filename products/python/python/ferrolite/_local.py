"""The nodes that connect() starts for a path or for ":memory:".

Several processes can open one directory. The owner runs the node, and the others are guests that use its socket. An owner
that exits lets their transactions finish, and the first guest that finds the socket closed takes over. A guest holds a
shared lock, so that an owner keeps the node running for it. An owner that cannot run a node itself has a host.
"""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import os
import queue
import threading
import time

from . import _conversion, _native, _process
from ._errors import Error, cannot_open
from ._host import Host, start_node
from ._node import Node
from ._ownership import OWNER_LOCK, DirectoryInUseError, FileLock

_GUEST_LOCK = "guest.lock"
# How long a node without connections waits for the next one, if it may, and how often it then looks for guests.
_IDLE_SECONDS = 1.0


class _State:
    """What a child of fork() must not inherit."""

    def __init__(self) -> None:
        self.process = os.getpid()
        self.lock = threading.RLock()
        self.directories: dict[str, Directory] = {}
        # When the nodes that have stopped recently did so.
        self.stopped: dict[str, float] = {}
        # Wakes the thread that stops idle nodes. A finalizer may use this kind of queue.
        self.alarms: queue.SimpleQueue[None] = queue.SimpleQueue()
        self.sweeper: threading.Thread | None = None
        self.temporary_node: Node | Host | None = None
        # One item for each connection to it.
        self.temporaries: list[None] = []
        self.shared: dict[str, Temporary] = {}
        # The locks that make the child of the current fork() a guest.
        self.bequeathed: list[int] = []

    def idle(self) -> list[Directory]:
        return [it for it in self.directories.values() if not it.connections and not it.keeps_running]

    def sweep(self) -> None:
        timeout = None
        while True:
            with contextlib.suppress(queue.Empty):
                self.alarms.get(timeout=timeout)
            with self.lock:
                for directory in self.idle():
                    if directory.lingers_until <= time.monotonic():
                        directory.stop_quietly()
                # A node that lingers becomes idle again without an alarm.
                lingers = any(it.lingers_until > time.monotonic() for it in self.directories.values())
                timeout = _IDLE_SECONDS / 2 if lingers or self.idle() else None
                if not self.directories:
                    self.sweeper = None
                    return


_current = _State()


def _state() -> _State:
    global _current
    if _current.process != os.getpid():
        _current = _State()
    return _current


class Directory:
    """A data directory that connections of this process have open."""

    def __init__(self, path: str, state: _State) -> None:
        self.path, self._state = path, state
        self._guests = FileLock(os.path.join(path, _GUEST_LOCK))
        # One item for each connection. A finalizer can remove one without a lock.
        self.connections: list[None] = []
        self._node: Node | Host | None = None
        self.keeps_running = False
        self.lingers_until = 0.0
        self._is_reopened = state.stopped.get(path, -_IDLE_SECONDS) + _IDLE_SECONDS > time.monotonic()
        # The end of the log when the first connection was ready.
        self._committed: int | None = None

    @staticmethod
    def open(location: str, may_create: bool, converts: bool) -> Directory:
        _native.check_engine()
        path, state = os.path.realpath(location), _state()
        with state.lock:
            try:
                directory = state.directories.get(path)
                if directory is not None and not directory._guests.is_current():
                    # The program has deleted the directory, and expects a new database.
                    with contextlib.suppress(Error):
                        directory._stop()
                    directory = None
                if directory is None:
                    _make_room(path)
                    _prepare(path, may_create, converts)
                    directory = state.directories[path] = Directory(path, state)
            except OSError as error:
                raise cannot_open(f"{location}: {error.strerror}") from error
            directory.connections.append(None)
            if state.sweeper is None:
                state.sweeper = threading.Thread(target=state.sweep, name="ferrolite-idle", daemon=True)
                # An interpreter that is exiting may refuse, and stops all nodes anyway.
                with contextlib.suppress(RuntimeError):
                    state.sweeper.start()
            return directory

    def node(self) -> Node | None:
        """Becomes the owner if there is none. Returns the node if it runs in this process."""
        with self._state.lock:
            if isinstance(self._node, Host) and self._node.has_ended:
                self._node.close()
                self._node = None
            node = self._node or _process.node_in(self.path)
            if node is None and self.connections and not _process.is_exiting():
                self._guests.share()
                try:
                    node = self._node = start_node(self.path)
                except DirectoryInUseError:
                    return None
                self._guests.unlock()
            return node if isinstance(node, Node) else None

    def note_connected(self) -> None:
        if self._committed is None and isinstance(node := self._node, Node):
            self._committed = node._native.committed()

    def release(self, may_wait: bool) -> None:
        self.connections.pop()
        if may_wait and not self.keeps_running:
            with self._state.lock:
                # A program may copy the directory after close(), so only a node that has nothing to write may stay.
                if self._is_reopened and self._is_unchanged():
                    was_lingering, self.lingers_until = self.lingers_until, time.monotonic() + _IDLE_SECONDS
                    if was_lingering > time.monotonic():
                        return
                else:
                    self.stop_if_unused()
        self._state.alarms.put(None)

    def _is_unchanged(self) -> bool:
        with contextlib.suppress(Error):
            return isinstance(self._node, Node) and self._node._native.committed() == self._committed
        return False

    def stop_if_unused(self) -> None:
        if not self.connections and (self._node is None or self._guests.try_exclude()):
            self._stop()

    def stop_quietly(self) -> None:
        """The node logs a failure. Its directory may have been deleted."""
        with contextlib.suppress(Error):
            self.stop_if_unused()

    def _stop(self) -> None:
        node, self._node, state = self._node, None, self._state
        if state.directories.get(self.path) is self:
            del state.directories[self.path]
        try:
            if node is not None:
                node.close()
                now = time.monotonic()
                state.stopped = {path: at for path, at in state.stopped.items() if at + _IDLE_SECONDS > now}
                state.stopped[self.path] = now
        finally:
            self._guests.close()


def stop_directory(location: str) -> None:
    """Stops the node that connect() has started for a directory, if there is one."""
    state = _state()
    with state.lock:
        if (directory := state.directories.get(os.path.realpath(location))) is not None:
            directory._stop()


def _make_room(path: str) -> None:
    """Stops an idle node in the directory, which may have had another name, and those that wait for nothing."""
    state = _state()
    with state.lock:
        for directory in state.idle():
            if directory.path == path or not directory.lingers_until or not directory._guests.is_current():
                directory.stop_quietly()


def _prepare(path: str, may_create: bool, converts: bool) -> None:
    """Creates the directory, and refuses a path that holds something else."""
    with _conversion.excluding_others(path):
        _create(path, may_create, converts)
    names = set(os.listdir(path)) - {"lost+found"}
    if (names or not may_create) and names.isdisjoint({"LOCK", OWNER_LOCK, _GUEST_LOCK}):
        raise cannot_open(f"{path} is a directory that holds no Ferrolite database")


def _create(path: str, may_create: bool, converts: bool) -> None:
    if os.path.isfile(path):
        if os.path.getsize(path) == 0 and may_create:
            os.unlink(path)
        elif converts:
            _conversion.convert(path)
        else:
            raise cannot_open(
                f"{path} is a file, but Ferrolite keeps a database in a directory. To convert an SQLite file, run "
                f"ferrolite.connect({path!r}, convert=True) once; to copy it, use import_file()"
            )
    if may_create and not os.path.exists(path):
        with contextlib.suppress(FileExistsError):
            os.mkdir(path, 0o700)


class Temporary:
    """A database on the process's temporary node. It is deleted with its last connection."""

    _numbers = itertools.count(1)

    def __init__(self, node: Node | Host, shared_name: str | None, state: _State) -> None:
        self.node, self._state = node, state
        self.database = f"temporary-{next(self._numbers)}"
        self._shared_name = shared_name
        self._connections: list[None] = []

    @staticmethod
    def open(shared_name: str | None) -> Temporary:
        state = _state()
        with state.lock:
            if state.temporary_node is None:
                state.temporary_node = start_node(None)
            temporary = None if shared_name is None else state.shared.get(shared_name)
            if temporary is None or not temporary._connections:
                temporary = Temporary(state.temporary_node, shared_name, state)
            if shared_name is not None:
                state.shared[shared_name] = temporary
            temporary._connections.append(None)
            state.temporaries.append(None)
            return temporary

    def release(self) -> bool:
        """Returns whether that was the last connection."""
        self._connections.pop()
        self._state.temporaries.pop()
        if self._connections:
            return False
        if self._shared_name is not None and self._state.shared.get(self._shared_name) is self:
            self._state.shared.pop(self._shared_name, None)
        return True


def _before_fork() -> None:
    """A child needs hosts if its parent runs a node. So idle nodes stop, and the others outlive the child."""
    state = _state()
    state.lock.acquire()
    for directory in state.idle():
        directory.stop_quietly()
    if state.temporary_node is not None and not state.temporaries:
        import shutil

        node, state.temporary_node = state.temporary_node, None
        with contextlib.suppress(Error):
            node.close()
        shutil.rmtree(node.directory, ignore_errors=True)
    for directory in state.directories.values():
        if directory._node is not None:
            with contextlib.suppress(OSError):
                state.bequeathed.append(os.open(os.path.join(directory.path, _GUEST_LOCK), os.O_RDONLY))
                fcntl.flock(state.bequeathed[-1], fcntl.LOCK_SH)


def _after_fork_in_parent() -> None:
    state = _state()
    while state.bequeathed:
        os.close(state.bequeathed.pop())
    state.lock.release()


def _await_takeover() -> None:
    """After this, no node starts."""
    with _state().lock:
        pass


_process.before_start.append(_make_room)
_process.before_exit.append(_await_takeover)
os.register_at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent)
