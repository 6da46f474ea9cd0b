"""dqlite's protocol, and measurements that use it. No client's start-up or retry pause is thus part of a figure."""

import os
import platform
import socket
import struct
import time

from harness import Node, free_addresses  # For the scripts that import only this module.

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
PATIENCE_S = 30.0
"""No step may take longer."""
RETRY_PAUSE_S = 0.002
"""Between two questions to a node that has no answer yet; it bounds the error of every time that is measured."""

LEADER, CLIENT, OPEN, PREPARE, EXEC, EXEC_SQL, CLUSTER = 0, 1, 3, 4, 5, 8, 16
FAILURE, LEADER_ANSWER, NODES = 0, 1, 3
BUSY = 5
"""SQLite's result code for a database that another connection writes to."""


class Failure(Exception):
    """The server answered that it could not."""

    def __init__(self, message, code=0):
        super().__init__(f"{message} [{code}]")
        self.code = code


def text(value):
    raw = value.encode() + b"\0"
    return raw + bytes(-len(raw) % 8)


class Connection:
    """A connection that speaks lib/wire/PROTOCOL.md, as far as the measurements need it."""

    def __init__(self, address, timeout_s=2.0):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(struct.pack("<Q", 1))

    def close(self):
        self.socket.close()

    def receive(self, count):
        parts = bytearray()
        while len(parts) < count:
            part = self.socket.recv(count - len(parts))
            if not part:
                raise ConnectionError("closed")
            parts += part
        return bytes(parts)

    def call(self, kind, body):
        self.socket.sendall(struct.pack("<IBBH", len(body) // 8, kind, 0, 0) + body)
        words, answer = struct.unpack("<IB3x", self.receive(8))
        body = self.receive(words * 8)
        if answer == FAILURE:
            code = struct.unpack_from("<Q", body)[0]
            raise Failure(body[8:].split(bytes(1))[0].decode(), code)
        return answer, body

    def leader(self):
        answer, body = self.call(LEADER, bytes(8))
        assert answer == LEADER_ANSWER
        return body[8:].split(b"\0")[0].decode()

    def voters(self):
        answer, body = self.call(CLUSTER, struct.pack("<Q", 1))
        assert answer == NODES
        at, found = 8, 0
        for _ in range(struct.unpack_from("<Q", body)[0]):
            end = body.index(b"\0", at + 8)
            at = end + 1 + (-(end + 1 - at) % 8)
            found += struct.unpack_from("<Q", body, at)[0] == 0
            at += 8
        return found

    def open(self, name):
        self.call(OPEN, text(name) + bytes(8) + text(""))

    def run(self, sql):
        self.call(EXEC_SQL, bytes(8) + text(sql))

    def prepare(self, sql):
        return struct.unpack_from("<II", self.call(PREPARE, bytes(8) + text(sql))[1])[1]

    def execute(self, statement, number):
        # One parameter: a count, its type (1: integer), padding to a word, the value.
        self.call(EXEC, struct.pack("<IIBB6xq", 0, statement, 1, 1, number))


def until(what, attempt):
    """Repeats an attempt until it succeeds; what it raises meanwhile means that it is too early."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return attempt()
        except (OSError, Failure) as error:
            if time.monotonic() > end:
                raise SystemExit(f"{what} took more than {PATIENCE_S:.0f} s: {error}") from error
            time.sleep(RETRY_PAUSE_S)


def leading(nodes):
    """A connection to the leader, with the database open, as soon as it serves."""

    def attempt():
        for node in nodes:
            try:
                asked = Connection(node.address)
            except OSError:
                continue
            try:
                address = asked.leader()
            finally:
                asked.close()
            if address in [candidate.address for candidate in nodes]:
                found = Connection(address)
                try:
                    found.open("figures")
                    return next(n for n in nodes if n.address == address), found
                except (OSError, Failure):
                    found.close()
                    raise
        raise Failure("no node knows a leader")

    return until("finding a leader", attempt)


def write(nodes, sql):
    """Has one write acknowledged by whoever leads; a lost connection or leadership is tried again."""

    def attempt():
        leader, connection = leading(nodes)
        try:
            connection.run(sql)
            return leader
        finally:
            connection.close()

    return until("a write", attempt)


def three_voters(nodes):
    """Fails as long as there are fewer."""
    _, connection = leading(nodes)
    try:
        if connection.voters() < 3:
            raise Failure("fewer than three voters")
    finally:
        connection.close()


def failovers(nodes, rounds):
    took = []
    for number in range(rounds):
        leader = write(nodes, f"INSERT INTO f(round) VALUES ({number})")
        others = [node for node in nodes if node is not leader]
        begun = time.monotonic()
        leader.kill()
        write(others, f"INSERT INTO f(round) VALUES ({number})")
        took.append(time.monotonic() - begun)
        leader.start()
        # It has to be up to date before the next leader dies, or there is no majority to speak of.
        time.sleep(1.0)
    return took


def end(nodes):
    for node in nodes:
        if node.process is not None and node.process.poll() is None:
            node.kill()


def bulk(nodes):
    """Seconds for 100,000 rows of 1,000 bytes, in a hundred statements, each a transaction."""
    _, connection = leading(nodes)
    connection.run("CREATE TABLE b(id INTEGER PRIMARY KEY, x BLOB)")
    connection.socket.settimeout(PATIENCE_S)
    begun = time.monotonic()
    for _ in range(100):
        connection.run("INSERT INTO b(x) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "
                       "SELECT randomblob(1000) FROM n")
    took = time.monotonic() - begun
    connection.close()
    return took


def syncs_ms(directory):
    """What a 4 KiB append with fdatasync takes on this disk: median and 99th percentile. Every figure stands on it."""
    took = []
    path = os.path.join(directory, "sync")
    file = os.open(path, os.O_CREAT | os.O_WRONLY)
    try:
        for _ in range(1000):
            begun = time.monotonic()
            os.write(file, bytes(4096))
            os.fdatasync(file)
            took.append(1000 * (time.monotonic() - begun))
    finally:
        os.close(file)
        os.remove(path)
    took.sort()
    return took[len(took) // 2], took[len(took) * 99 // 100]


def machine():
    model = platform.machine()
    with open("/proc/cpuinfo", encoding="utf-8", errors="replace") as info:
        for line in info:
            if line.startswith("model name"):
                model = line.split(":", 1)[1].strip()
                break
    return f"{os.cpu_count()} cores ({model})"
