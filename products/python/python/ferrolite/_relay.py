"""Carries the calls of SQL functions from the process that runs a directory's node to the one that has defined them.

A connection with functions listens on a socket in the directory, and declares its name to the node. A request is a method
and its arguments, and a response is a result and an error text. A group of an aggregate keeps its stream until it ends.
"""

from __future__ import annotations

import contextlib
import marshal
import os
import socket
import threading
import weakref
from typing import Any

from . import _native
from ._functions import ConnectionFunctions
from ._ownership import FileLock, socket_path

_PREFIX = "functions-"
_LENGTH_BYTES = 8
_MAX_IDLE_STREAMS = 16


class _Stream:
    def __init__(self, connected: socket.socket) -> None:
        connected.settimeout(None)
        self._socket = connected
        self.close = weakref.finalize(self, _shut_down, connected, os.getpid())
        # Transactions go on while the interpreter exits.
        self.close.atexit = False

    def send(self, message: tuple[Any, ...]) -> None:
        data = marshal.dumps(message)
        self._socket.sendall(len(data).to_bytes(_LENGTH_BYTES, "little") + data)

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (more := self._socket.recv(count - len(data), socket.MSG_WAITALL)):
                raise ConnectionError("the process of the function has gone")
            data += more
        return data

    def receive(self) -> Any:
        return marshal.loads(self._read(int.from_bytes(self._read(_LENGTH_BYTES), "little")))

    def call(self, *request: Any) -> Any:
        self.send(request)
        result, error = self.receive()
        if error is not None:
            raise RuntimeError(error)
        return result


def _shut_down(connected: socket.socket, process: int) -> None:
    """This also ends a wait for the socket, and a copy that a child of fork() holds."""
    with connected, contextlib.suppress(OSError):
        if process == os.getpid():
            connected.shutdown(socket.SHUT_RDWR)


class Listener:
    """The side that has the functions."""

    def __init__(self, directory: str, functions: ConnectionFunctions) -> None:
        self.name = _PREFIX + os.urandom(8).hex()
        listener = socket.socket(socket.AF_UNIX)
        listener.settimeout(None)
        streams: weakref.WeakSet[_Stream] = weakref.WeakSet()
        path = os.path.join(directory, self.name)
        self.close = weakref.finalize(self, _close, listener, streams, path, os.getpid())
        self.close.atexit = False
        # The owner removes sockets on which nobody listens.
        with contextlib.closing(FileLock(directory)) as lock:
            lock.share()
            listener.bind(socket_path(directory, self.name))
            listener.listen()
        # A function may refer to its connection, which the threads must not keep alive.
        arguments = listener, streams, weakref.ref(functions)
        threading.Thread(target=_accept, args=arguments, name="ferrolite-functions", daemon=True).start()


def _close(listener: socket.socket, streams: weakref.WeakSet[_Stream], path: str, process: int) -> None:
    if process == os.getpid():
        with contextlib.suppress(OSError):
            os.unlink(path)
        for stream in list(streams):
            stream.close()
    _shut_down(listener, process)


def _accept(
    listener: socket.socket, streams: weakref.WeakSet[_Stream], functions: weakref.ref[ConnectionFunctions]
) -> None:
    with contextlib.suppress(OSError):
        while True:
            stream = _Stream(listener.accept()[0])
            streams.add(stream)
            threading.Thread(target=_serve, args=(stream, functions), name="ferrolite-functions", daemon=True).start()


def _serve(stream: _Stream, functions: weakref.ref[ConnectionFunctions]) -> None:
    group: list[Any] = []

    def answer(method: str, *arguments: Any) -> Any:
        if method in ("step", "finalize"):
            return getattr(group[0] if method == "step" else group.pop(), method)(*arguments)
        result = (functions() or ConnectionFunctions()).by_name[arguments[0]].callable(*arguments[1:])
        return result if method == "call" else group.append(result)

    with contextlib.suppress(OSError), contextlib.closing(stream):
        while True:
            request = stream.receive()
            response: tuple[Any, str | None]
            try:
                response = _native.call_for_statement(answer, request), None
            except Exception as error:
                response = None, str(error)
            stream.send(response)


class Relay:
    """The side that has the node, on whose threads it runs."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._idle: list[tuple[str, _Stream]] = []
        self._lock = threading.Lock()

    def __call__(self, location: str, name: str, is_aggregate: bool, *arguments: Any) -> Any:
        stream = self._take(location)
        if is_aggregate:
            stream.call("begin", name)
            return _Group(self, location, stream)
        result = stream.call("call", name, *arguments)
        self.give_back(location, stream)
        return result

    def _take(self, location: str) -> _Stream:
        with self._lock:
            for index, (known, _) in enumerate(self._idle):
                if known == location:
                    return self._idle.pop(index)[1]
        if not location.startswith(_PREFIX) or not location.removeprefix(_PREFIX).isalnum():
            raise ValueError("it belongs to a client in another process; define it for the node")
        stream = _Stream(connected := socket.socket(socket.AF_UNIX))
        connected.connect(socket_path(self._directory, location))
        return stream

    def give_back(self, location: str, stream: _Stream) -> None:
        with self._lock:
            self._idle.insert(0, (location, stream))
            del self._idle[_MAX_IDLE_STREAMS:]


class _Group:
    def __init__(self, relay: Relay, location: str, stream: _Stream) -> None:
        self._relay, self._location, self._stream = relay, location, stream

    def step(self, *arguments: Any) -> None:
        self._stream.call("step", *arguments)

    def finalize(self) -> Any:
        result = self._stream.call("finalize")
        self._relay.give_back(self._location, self._stream)
        return result


def remove_abandoned(directory: str) -> None:
    """Removes the sockets of processes that were killed."""
    names = [name for name in os.listdir(directory) if name.startswith(_PREFIX)]
    with contextlib.closing(FileLock(directory)) as lock:
        for name in names if lock.try_exclude() else ():
            with socket.socket(socket.AF_UNIX) as probe, contextlib.suppress(OSError):
                try:
                    probe.setblocking(False)
                    probe.connect(socket_path(directory, name))
                except ConnectionRefusedError:
                    os.unlink(os.path.join(directory, name))
