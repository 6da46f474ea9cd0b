"""Where a connection's database is: in a cluster, on an embedded node, in a directory, or in a temporary place."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from typing import TypeVar

from . import _local, _native
from ._errors import UnavailableError, cannot_open
from ._node import Node
from ._settings import DEFAULT_DATABASE, Access, ClientSettings, Location, is_url, parse_url

_T = TypeVar("_T")

# How long a guest tries the owner's socket before it tries to become the owner.
_GUEST_TIMEOUT = 0.25
_MAX_MILLISECONDS = 2**31 - 1


class Source:
    """A client of one database, and what it keeps running."""

    # Set if the statements run in this process for certain.
    functions: _native.Functions | None = None
    is_temporary = False
    # Whether another process runs the node, which this one may have to take over.
    is_guest = False

    def __init__(self, settings: ClientSettings, node: Node | None = None) -> None:
        self.database = settings.database
        self.failover_timeout = settings.failover_timeout
        # An application that refers only to the connection still needs its node.
        self._node = node
        if node is None:
            self.client = _native.Client(settings)
        else:
            self.client, functions = node._native.client(settings)
            self.functions = functions if node._always_leads else None

    def session(self) -> _native.Session:
        return self.call(self.client.session)

    def call(self, action: Callable[[], _T]) -> _T:
        """Runs an action that has no effect if it raises UnavailableError."""
        try:
            return action()
        except UnavailableError as error:
            return self.retry(error, action)

    def retry(self, error: UnavailableError, action: Callable[[], _T]) -> _T:
        """Repeats an action if the source can replace its node."""
        raise error

    def reach(self, action: Callable[[], object]) -> None:
        """Runs an action if the source may have to replace its node first."""

    def keep_running(self) -> None:
        """Keeps a node that the source has started until the process exits."""

    def release(self, may_wait: bool) -> None:
        """Ends the use of the source. A finalizer must not wait."""


class _DirectorySource(Source):
    def __init__(self, settings: ClientSettings, directory: _local.Directory) -> None:
        self._directory = directory
        self.failover_timeout = settings.failover_timeout
        try:
            self.call(lambda: self._open(settings))
        except BaseException:
            self.release(may_wait=True)
            raise

    def _open(self, settings: ClientSettings) -> None:
        node = self._directory.node()
        if node is not None:
            super().__init__(settings, node)
            return
        super().__init__(settings._replace(servers=[self._directory.socket()], failover_timeout=_GUEST_TIMEOUT))
        self.failover_timeout, self.is_guest = settings.failover_timeout, True

    def retry(self, error: UnavailableError, action: Callable[[], _T]) -> _T:
        deadline = time.monotonic() + self.failover_timeout
        while time.monotonic() < deadline:
            self._directory.node()
            try:
                return action()
            except UnavailableError as next_error:
                error = next_error
            time.sleep(0.01)
        raise error

    def reach(self, action: Callable[[], object]) -> None:
        if self.is_guest:
            self.call(action)

    def keep_running(self) -> None:
        self._directory.keeps_running = True

    def release(self, may_wait: bool) -> None:
        self._directory.release(may_wait)


class _TemporarySource(Source):
    is_temporary = True

    def __init__(self, access: Access, setup: str, shared_name: str | None) -> None:
        self._temporary = _local.Temporary.open(shared_name)
        super().__init__(access.settings(self._temporary.database, [], setup), self._temporary.node)

    def release(self, may_wait: bool) -> None:
        if self._temporary.release():
            self.client.discard_database()


def open_source(location: Location, is_uri: bool, node: Node | None, timeout: float, access: Access) -> Source:
    name = os.fsdecode(location)
    if "\0" in name:
        raise ValueError("embedded null byte")
    # Unlike Ferrolite's other clients, the sqlite3 module does not enforce foreign keys by default.
    milliseconds = int(min(max(timeout * 1000, 0), _MAX_MILLISECONDS))
    setup = f"PRAGMA foreign_keys = OFF; PRAGMA busy_timeout = {milliseconds}"
    if is_url(name):
        database, servers, access = parse_url(name, access)
        return Source(access.settings(database, [] if node else servers, setup), node)
    if node is not None:
        return Source(access.settings(name, [], setup), node)
    if "://" in name and not name.startswith("file:"):
        raise cannot_open("the URL of a cluster begins with ferrolite://")
    query: dict[str, str] = {}
    if is_uri and name.startswith("file:"):
        name, query = _parse_file_uri(name)
    mode = query.get("mode", "rwc")
    if mode not in ("ro", "rw", "rwc", "memory"):
        raise cannot_open(f"no such access mode: {mode}")
    if name in ("", ":memory:") or mode == "memory":
        return _TemporarySource(access, setup, name if query.get("cache") == "shared" else None)
    settings = access.settings(DEFAULT_DATABASE, [], setup)
    source = _DirectorySource(settings, _local.Directory.open(name, may_create=mode == "rwc"))
    if mode == "ro" or query.get("immutable") == "1":
        source.client = source.client.read_only()
    return source


def _parse_file_uri(uri: str) -> tuple[str, dict[str, str]]:
    from urllib.parse import parse_qsl, unquote_to_bytes, urlsplit

    parts = urlsplit(uri)
    if parts.netloc not in ("", "localhost"):
        raise cannot_open(f"invalid uri authority: {parts.netloc}")
    return os.fsdecode(unquote_to_bytes(os.fsencode(parts.path))), dict(parse_qsl(parts.query))
