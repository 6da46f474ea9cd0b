"""Checks every client of docs/clients.md against every way in which a write can fail (docs/consistency.md).

    matrix.py [PART_OF_A_ROW_NAME…]

CLUSTER_DIR, SERVER_PROGRAM and FERROLITE_CACHE are as for the other checks. Prints as they do. With VERBOSE set, it also
prints each client's error.

Each client runs in an adapter process and has its own database. All clients meet each failure at the same time. An
adapter reads a job as one line of JSON:

    {"node": a follower, "leader": ADDRESS, "servers": [ADDRESS…], "database": NAME, "mode": MODE, "sql": [TEXT…]}

It connects, prints `ready`, and waits for a line. It then runs the SQL and prints `ok` or `error TEXT`. In the mode
`transaction`, a client with interactive transactions runs the SQL before `ready`, and only commits afterwards.
"""

import contextlib
import json
import os
import queue
import re
import shutil
import subprocess
import sys
import threading
from dataclasses import dataclass, field
from pathlib import Path

from nodes import DEADLINE_SECONDS, STANDBY, VOTERS, Nodes, wait_for

HERE = Path(__file__).parent
CACHE = Path(os.environ["FERROLITE_CACHE"])

# What a client reports.
SUCCESS, NO_EFFECT, UNKNOWN, PARTIAL = "success", "no effect", "unknown outcome", "partly applied"
# The documented signs of an unknown outcome: the node's messages, a broken connection and a client's own timeout.
SAYS_UNKNOWN = re.compile(r"leadership lost|unknown|may or may not|bad connection|EOF|Connection closed|DqliteConnectionError|"
                          r"AmbiguousCommitError|TimeoutError")


def python(packages, interpreter="python3"):
    return ["env", f"PYTHONPATH={CACHE / packages}", interpreter, "-B", HERE / "adapters.py"]


NODE = ["node", CACHE / "node" / "adapters.mjs"]
HTTP, DJANGO = python("http-packages"), python("django-packages")
DQLITE = python("python-packages", CACHE / "bin" / "python")
# The protocol and the adapter of each client.
CLIENTS = {
    "libsql-js-http": ("hrana", NODE),
    "libsql-js-ws": ("hrana", NODE),
    "drizzle": ("hrana", NODE),
    "kysely": ("hrana", NODE),
    "rqlite-js": ("rqlite", NODE),
    "libsql-python": ("hrana", HTTP),
    "sqlalchemy-libsql": ("hrana", HTTP),
    "django": ("hrana", DJANGO),
    "libsql-client": ("hrana", DJANGO),
    "pyrqlite": ("rqlite", HTTP),
    "dqlite-client": ("dqlite", DQLITE),
    "sqlalchemy-dqlite": ("dqlite", DQLITE),
    "alembic": ("dqlite", DQLITE),
    "go-dqlite": ("dqlite", [CACHE / "bin" / "go-checks", "-adapter"]),
    "ferrolite-client": ("dqlite", HTTP),
}


class Client:
    def __init__(self, name):
        self.name = name
        self.protocol, command = CLIENTS[name]
        # pyrqlite cannot select a database.
        self.database = "default" if name == "pyrqlite" else name
        self.process = subprocess.Popen([*command, name], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.lines = queue.Queue()
        self.reply = None
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.strip())
        self.lines.put("the adapter has exited")

    def send(self, line):
        print(line, file=self.process.stdin, flush=True)

    def receive(self):
        self.reply = self.lines.get(timeout=DEADLINE_SECONDS)
        assert self.reply.split(" ")[0] in ("ready", "ok", "error"), f"{self.name}: {self.reply}"

    def report(self):
        if self.reply == "ok":
            return SUCCESS
        if "partly applied" in self.reply:
            return PARTIAL
        return UNKNOWN if SAYS_UNKNOWN.search(self.reply.removeprefix("error ")) else NO_EFFECT


class Run:
    """The writes of all clients for one row. A failure calls `prepare`, `start` and `finish`, and acts between them."""

    def __init__(self, nodes, clients, mode, sql):
        self.nodes, self.clients, self.mode, self.sql = nodes, clients, mode, sql
        self.leader = nodes.leader()
        self.followers = [node for node in VOTERS if node != self.leader]

    def prepare(self):
        addresses = self.nodes.addresses
        job = {"node": addresses[STANDBY], "leader": addresses[self.leader], "mode": self.mode, "sql": self.sql,
               "servers": [addresses[node] for node in (self.leader, *self.followers)]}
        for client in self.clients:
            client.send(json.dumps({**job, "database": client.database}))
        for client in self.clients:
            client.receive()

    def raft(self):
        return self.nodes.store(self.leader)["raft"]

    def pending(self):
        return [client for client in self.clients if client.reply == "ready"]

    def start(self):
        for client in self.pending():
            client.send("go")

    def finish(self):
        for client in self.pending():
            client.receive()


def undisturbed(run):
    run.prepare()
    run.start()
    run.finish()


def locked(run):
    hrana = run.nodes.hrana
    batons = {client.database: hrana(run.leader, client.database, "BEGIN IMMEDIATE") for client in run.clients}
    undisturbed(run)
    for database, baton in batons.items():
        hrana(run.leader, database, "ROLLBACK", baton)


def stalled(run):
    """Starts the writes while the followers are paused. Returns whether all have reached the leader's log."""
    run.prepare()
    run.nodes.pause(*run.followers)
    last = run.raft()["last_log_index"] + len(run.pending())
    run.start()
    wait_for("the writes", lambda: (raft := run.raft())["last_log_index"] >= last or raft["state"] != "Leader")
    return run.raft()["last_log_index"] >= last


def without_quorum(run):
    if stalled(run):
        wait_for("the leader to step down", lambda: run.raft()["state"] != "Leader")
    else:
        # A late write would succeed on the next leader.
        run.finish()
    run.nodes.resume(*run.followers)
    run.finish()


def transferred(run):
    run.prepare()
    run.nodes.request(run.leader, "/leader?wait", {"id": str(run.followers[0])})
    wait_for("another leader", lambda: run.nodes.leader() != run.leader)
    run.start()
    run.finish()


def crashed(run):
    """The leader dies with the writes in its log. The followers have received them, so they usually commit."""
    stalled(run)
    run.nodes.kill(run.leader)
    run.nodes.resume(*run.followers)
    run.finish()
    run.nodes.start(run.leader)


@dataclass
class Row:
    name: str
    failure: object
    modes: tuple
    # TAG becomes a number that identifies the writes. A transaction begins with one more INSERT.
    sql: list
    # The reports that are acceptable, and a pattern for the error.
    reports: tuple
    error: str = ""
    # The only acceptable report of certain clients or protocols.
    exceptions: dict = field(default_factory=dict)


def insert(x="0", parent="NULL", returning=""):
    return f"INSERT INTO t(tag, x, parent) VALUES (TAG, {x}, {parent}){returning and ' RETURNING ' + returning}"


BOTH = ("statement", "transaction")
ERROR = (NO_EFFECT, UNKNOWN)
# These have no call for scripts, and their statements must be alone. pyrqlite runs a script in a transaction.
ATOMIC_SCRIPTS = ("drizzle", "kysely", "sqlalchemy-dqlite", "alembic", "pyrqlite")
ROWS = [
    Row("no failure", undisturbed, (*BOTH, "script"), [insert()], (SUCCESS,)),
    Row("lock timeout", locked, (*BOTH, "script"), [insert()], (NO_EFFECT,), "database is locked"),
    Row("lock timeout with RETURNING", locked, ("statement",), [insert(returning="x")], (NO_EFFECT,), "database is locked"),
    Row("deferred constraint", undisturbed, BOTH, [insert(parent="7")], (NO_EFFECT,), "FOREIGN KEY constraint failed"),
    Row("deferred constraint with RETURNING", undisturbed, BOTH, [insert(parent="7", returning="x")], (NO_EFFECT,), "FOREIGN KEY"),
    Row("size limit", undisturbed, BOTH, [insert("zeroblob(1500000)")], (NO_EFFECT,), "transaction too large"),
    Row("unencodable result: infinity", undisturbed, BOTH, [insert("9e999", returning="x")], (NO_EFFECT,), "infinite",
        {"rqlite": SUCCESS, "dqlite": SUCCESS}),
    Row("unencodable result: invalid UTF-8", undisturbed, BOTH, [insert("x'ff'", returning="CAST(x AS TEXT)")], (SUCCESS,)),
    Row("partly executed script", undisturbed, ("script",), [f"{insert()}; {insert('NULL')}"], (PARTIAL,), "",
        dict.fromkeys(ATOMIC_SCRIPTS, NO_EFFECT)),
    Row("lost quorum", without_quorum, BOTH, [insert()], ERROR),
    # An rqlite transaction is one request, which the next leader runs.
    Row("leader change: transfer", transferred, ("transaction",), [insert()], ERROR, "", {"rqlite": SUCCESS}),
    # A write that had not reached the log runs on the next leader.
    Row("leader change: crash", crashed, ("statement",), [insert()], (*ERROR, SUCCESS)),
]


def problem(row, client, statements, stored):
    """Why the client's report is wrong, or None. `stored` rows of its `statements` are in the database."""
    report = client.report()
    exception = row.exceptions.get(client.name) or row.exceptions.get(client.protocol)
    allowed = (exception,) if exception else row.reports
    if report == NO_EFFECT and allowed == (PARTIAL,) and client.protocol == "dqlite":
        # As in dqlite and SQLite, the error describes only the statement that failed.
        report = PARTIAL
    possible = {SUCCESS: [statements], NO_EFFECT: [0], UNKNOWN: [0, statements], PARTIAL: [1]}[report]
    if stored not in possible:
        return f"reported {report}, and {stored} rows are stored"
    if report not in allowed:
        return f"reported {report}, expected {' or '.join(allowed)}"
    if report != SUCCESS and not re.search(row.error, client.reply):
        return f"expected the error '{row.error}'"
    return None


def check(nodes, clients, row, mode, tag):
    sql = [text.replace("TAG", str(tag)) for text in [insert()] * (mode == "transaction") + row.sql]
    row.failure(Run(nodes, clients, mode, sql))
    nodes.leader()
    for client in clients:
        # This write also shows that the client has left no lock.
        wait_for(f"the write lock of {client.name}", lambda client=client: "error" not in nodes.request(
            STANDBY, f"/{client.database}/db/execute", ["DELETE FROM parent"])[1])
        stored = len(nodes.column(client.database, f"SELECT tag FROM t WHERE tag = {tag}"))
        name = f"{row.name}, {mode}: {client.name}"
        if reason := problem(row, client, len(sql), stored):
            print(f"not ok - {name}: {reason}: {client.reply:.300}")
        else:
            print(f"ok - {name}" + (f": {stored} rows, {client.reply:.300}" if os.environ.get("VERBOSE") else ""))


def main():
    sys.stdout.reconfigure(line_buffering=True)
    # Node.js looks for packages from the directory of a program.
    shutil.copy(HERE / "adapters.mjs", NODE[1])
    with contextlib.ExitStack() as stack:
        clients = [Client(name) for name in CLIENTS]
        for client in clients:
            stack.callback(client.process.kill)
        nodes = stack.enter_context(Nodes())
        for client in clients:
            nodes.execute(client.database, "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
                          "CREATE TABLE t(tag, x NOT NULL, parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)")
        rows = [row for row in ROWS if any(part in row.name for part in sys.argv[1:] or [""])]
        cells = [(row, mode) for row in rows for mode in row.modes]
        for tag, (row, mode) in enumerate(cells):
            check(nodes, clients, row, mode, tag)
    print("end")


main()
