"""Processes, proxies and waits for the tests."""

import contextlib
import os
import socket
import subprocess
import sys
import textwrap
import threading

import ferrolite

sys.path.append(os.path.abspath(f"{__file__}/../../../../tests/harness"))
import harness

free_addresses = harness.free_addresses
TIMEOUT = 60
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "


def until(condition):
    """Polls until the condition returns something true, and returns that."""
    return harness.wait_for("the condition", condition, timeout_s=TIMEOUT, interval_s=0.01)


def one(connection, sql, parameters=()):
    return connection.execute(sql, parameters).fetchone()[0]


def python(code, *arguments):
    return [sys.executable, "-c", "import ferrolite, os, sys\n" + textwrap.dedent(code), *map(str, arguments)]


def run(command):
    """Returns the output of a command that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr
    return done.stdout


def program(*arguments):
    return [sys.executable, "-m", "ferrolite", *map(str, arguments)]


@contextlib.contextmanager
def started(command, **options):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Cluster(contextlib.ExitStack):
    """Three nodes, each in a process of the package's program."""

    def __init__(self, directory):
        super().__init__()
        self.processes, addresses = {}, []
        for id in (1, 2, 3):
            membership = f"--join={addresses[0]}" if addresses else "--bootstrap"
            self.processes[id] = node = self.enter_context(harness.Node(program(), id, f"{directory}/{id}"))
            node.start(membership)
            addresses.append(node.address)
        # An earlier cluster may have had the same port.
        for address in addresses:
            ferrolite.forget_cluster(address)
        self.servers = ",".join(addresses)
        self.url = f"ferrolite://{self.servers}/app"
        self.observer = self.connect()
        until(lambda: run(program("cluster", "list", f"--servers={self.servers}")).count("voter") == 3)

    def connect(self, **options):
        return self.enter_context(contextlib.closing(ferrolite.connect(self.url, failover_timeout=TIMEOUT, **options)))

    def kill_leader(self):
        leader = self.processes[self.observer.status()["id"]]
        leader.kill()
        leader.wait()


class Proxy(contextlib.ExitStack):
    """A node behind a proxy that can lose a response."""

    def __init__(self, directory):
        super().__init__()
        listener = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.callback(listener.shutdown, socket.SHUT_RDWR)
        self.address, self.path = f"127.0.0.1:{listener.getsockname()[1]}", f"{directory}/s"
        self.node = self.enter_context(ferrolite.Node(1, self.address, f"{directory}/node", listen=f"unix:{self.path}"))
        self.url = f"ferrolite://{self.address}/app"
        self.marker, self.connections = None, []
        threading.Thread(target=self.accept, args=(listener,), daemon=True).start()

    def lose_response_to(self, text):
        """The next request with this text runs, and its connection is closed instead of a response."""
        self.marker = text.encode()

    def disconnect(self):
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def accept(self, listener):
        with contextlib.suppress(OSError):
            while True:
                client, server, doomed = listener.accept()[0], socket.socket(socket.AF_UNIX), threading.Event()
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                server.connect(self.path)
                self.connections.append(client)
                for arguments in (client, server, doomed, True), (server, client, doomed, False):
                    threading.Thread(target=self.copy, args=arguments, daemon=True).start()

    def copy(self, source, target, doomed, is_request):
        heartbeat = bytes([0, 0, 0, 0, 255, 0, 0, 0])
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if is_request and self.marker and self.marker in data:
                    self.marker = None
                    doomed.set()
                elif not is_request and doomed.is_set():
                    if data == heartbeat:
                        continue
                    break
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
