"""Checks what the loss of a node leaves behind: no lock, and no download that looks complete.

    lost_nodes.py

The environment and the output are those of matrix.py. The tests of lib/http check the time limits, with a virtual clock.
"""

import contextlib
import json
import socket
import time
import urllib.parse

from nodes import DEADLINE_SECONDS, STANDBY, Nodes, wait_for

ROWS = 8000
QUERY = urllib.parse.urlencode({"q": "SELECT hex(x) FROM large"})
# Each is larger than the buffers between a node and its client.
DOWNLOADS = ["/app/db/backup?fmt=binary", "/app/db/backup?compress", "/app/dump?", f"/app/db/query?{QUERY}"]


def connect(nodes, node, request):
    host, port = nodes.addresses[node].split(":")
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    connection.settimeout(DEADLINE_SECONDS)
    connection.connect((host, int(port)))
    connection.sendall(request.encode())
    return connection


def lock_by_websocket(nodes):
    connection = connect(nodes, STANDBY, "GET /app HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                         "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
    received = connection.recv(4096)
    requests = [{"type": "open_stream"}, {"type": "execute", "stmt": {"sql": "BEGIN IMMEDIATE"}}]
    for message in [{"type": "hello"}, *({"type": "request", "request_id": 1, "request": {**it, "stream_id": 1}} for it in requests)]:
        text = json.dumps(message, separators=(",", ":")).encode()
        connection.sendall(bytes([0x81, 0x80 | len(text), 0, 0, 0, 0]) + text)
    while received.count(b"response_") < len(requests):
        received += connection.recv(4096)
    return connection


def lock_by_baton(nodes):
    nodes.hrana(STANDBY, "app", "BEGIN IMMEDIATE")
    return contextlib.nullcontext()


def lock_by_request(nodes):
    body = json.dumps(["SELECT count(*) FROM generate_series(1, 1000000000000)"])
    return connect(nodes, STANDBY, f"POST /app/db/request?transaction HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}")


def locks(nodes):
    leader = nodes.leader()

    def can_write():
        return "error" not in nodes.request(leader, "/app/db/execute?db_timeout=200ms", ["DELETE FROM small"])[1]

    for lock in lock_by_websocket, lock_by_baton, lock_by_request:
        for lose, restore in (nodes.pause, nodes.resume), (nodes.kill, nodes.start):
            with lock(nodes):
                wait_for("the lock to be taken", lambda: not can_write())
                lose(STANDBY)
                begun = time.monotonic()
                wait_for("the lock to be released", can_write)
            print(f"ok - lost follower: {lock.__name__}, {lose.__name__}: released in {time.monotonic() - begun:.1f} s")
            restore(STANDBY)
            nodes.leader()


def is_reset(connection):
    with connection:
        try:
            while connection.recv(1 << 20):
                pass
        except ConnectionResetError:
            return True
    return False


def downloads(nodes):
    nodes.execute("app", "CREATE TABLE large(x BLOB)")
    for _ in range(ROWS // 200):
        nodes.execute("app", "INSERT INTO large SELECT randomblob(3900) FROM generate_series(1, 200)")
    leader = nodes.leader()

    def begin(node, path):
        connection = connect(nodes, node, f"GET {path} HTTP/1.0\r\n\r\n")
        head = connection.recv(4096).partition(b"\r\n\r\n")[0].decode()
        assert " 200 " in head and ("content-length" in head.lower()) == ("binary" in path), head
        return connection

    def check(name, has_passed):
        print(f"{'ok' if has_passed else 'not ok'} - download over HTTP/1.0: {name}")

    for path in DOWNLOADS[0], "/app/db/query?q=SELECT+*+FROM+large+LIMIT+100":
        check(f"{path:.24} ends in order if it is complete", not is_reset(begin(STANDBY, path)))
    begun = {(node, path): begin(node, path) for node in (leader, STANDBY) for path in DOWNLOADS}
    nodes.kill(leader)
    for (node, path), connection in begun.items():
        check(f"{path:.24} from the {'leader' if node == leader else 'standby'} is reset if the leader dies", is_reset(connection))


with Nodes() as started:
    started.execute("app", "CREATE TABLE small(x)")
    locks(started)
    downloads(started)
print("end")
