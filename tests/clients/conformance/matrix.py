"""Checks every client of docs/clients.md against every way in which a write can fail (docs/consistency.md).

    matrix.py [PART_OF_A_ROW_NAME…]

CLUSTER_DIR, SERVER_PROGRAM and FERROLITE_CACHE are as for the other checks. Prints as they do. With VERBOSE set, it also
prints each client's error. CLIENTS selects clients by name.

Each client has its own database. All clients meet each failure at the same time.
"""

import contextlib
import os
import re
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from applications import (
    DESCRIPTIONS,
    Client,
    Failure,
    ignored_errors,
    repeated_commit,
    retried,
    script,
    shared_connection,
    statement,
    transaction,
)
from nodes import STANDBY, VOTERS, Nodes, wait_for

# What a client reports.
SUCCESS, NO_EFFECT, UNKNOWN, PARTIAL = "ok", "failed", "unknown", "partial"
# The documented signs of an unknown outcome: the node's messages, a broken connection and a client's own timeout.
SAYS_UNKNOWN = re.compile(r"leadership lost|unknown|may or may not|partly applied|bad connection|EOF|Connection closed|"
                          r"DqliteConnectionError|AmbiguousCommitError|TimeoutError")
THREADS = ThreadPoolExecutor(len(DESCRIPTIONS))


@dataclass
class Report:
    outcome: str
    # The number of rows that a success implies.
    rows: int
    error: str = ""


class Run:
    """The writes of all clients for one row. A failure calls `prepare`, `start` and `finish`, and acts between them."""

    def __init__(self, nodes, clients, application, sql):
        self.nodes, self.clients, self.sql = nodes, clients, sql
        self.leader = nodes.leader()
        self.followers = [node for node in VOTERS if node != self.leader]
        list(THREADS.map(self.connect, clients))
        self.applications = {client: application(client, sql) for client in clients}
        self.reports, self.running = {}, []

    def connect(self, client):
        first = self.leader if client.protocol == "dqlite" else STANDBY
        client.servers = [self.nodes.addresses[node] for node in (first, *self.followers)]
        # A pool may hold a connection to an earlier leader.
        assert any(client.succeeds("statement", "SELECT '' || count(*) FROM t") for _ in range(3)), f"{client.name} cannot read"

    def advance(self, client):
        try:
            next(self.applications[client])
            return
        except StopIteration as end:
            self.reports[client] = Report(SUCCESS, end.value or len(self.sql))
        except Failure as failure:
            # Without a documented sign, a user takes an error to mean that nothing happened.
            is_silent = failure.outcome == UNKNOWN and not SAYS_UNKNOWN.search(str(failure))
            self.reports[client] = Report(NO_EFFECT if is_silent else failure.outcome, len(self.sql), str(failure))
        client.succeeds("close")

    def prepare(self):
        self.start()
        self.finish()

    def raft(self):
        return self.nodes.store(self.leader)["raft"]

    def pending(self):
        return [client for client in self.clients if client not in self.reports]

    def start(self):
        self.running = [(client, THREADS.submit(self.advance, client)) for client in self.pending()]

    def finish(self):
        for client, future in self.running:
            wait_for(f"the report of {client.name}", future.done, 0.01)
            future.result()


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


def conflicting(run):
    run.prepare()
    for client in run.clients:
        run.nodes.execute(client.database, "INSERT INTO parent VALUES (1)")
    run.start()
    run.finish()


def stalled(run):
    """Starts the writes while the followers are paused, and waits until all have reached the leader's log."""
    run.prepare()
    run.nodes.pause(*run.followers)
    last = run.raft()["last_log_index"] + len(run.pending())
    run.start()
    wait_for("the writes", lambda: (raft := run.raft())["last_log_index"] >= last or raft["state"] != "Leader")


def without_quorum(run):
    stalled(run)
    wait_for("the leader to step down", lambda: run.raft()["state"] != "Leader")
    assert all(it.outcome != SUCCESS for it in list(run.reports.values())), "a write succeeded without a quorum"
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


def crashed_early(run):
    run.prepare()
    run.nodes.kill(run.leader)
    run.start()
    run.finish()
    run.nodes.start(run.leader)


@dataclass
class Row:
    name: str
    failure: object
    applications: tuple
    # TAG becomes a number that identifies the writes. A transaction begins with one more INSERT.
    sql: list
    # The reports that are acceptable, and a pattern for the error.
    reports: tuple
    error: str = ""
    # The only acceptable report of certain clients, traits or protocols.
    exceptions: dict = field(default_factory=dict)


def insert(x="0", parent="NULL", returning=""):
    return f"INSERT INTO t(tag, x, parent) VALUES (TAG, {x}, {parent}){returning and ' RETURNING ' + returning}"


BOTH = (statement, transaction)
CARELESS = (repeated_commit, ignored_errors, shared_connection)
ERROR = (NO_EFFECT, UNKNOWN)
ANY = (*ERROR, SUCCESS)
# Our clients, and the follower or proxy of an HTTP or WebSocket client, ask the next leader. Python's WebSocket clients may
# reach their own timeout of 5 s first.
RESOLVED = dict.fromkeys(("resolves", "rqlite", "libsql-http", "proxy-http", "drizzle", "kysely", "libsql-ws", "proxy-ws"), SUCCESS)
# An rqlite transaction is one request, which the next leader runs.
LOST = {"rqlite": SUCCESS, "resolves": NO_EFFECT}
ROWS = [
    Row("no failure", undisturbed, (*BOTH, script, ignored_errors), [insert()], (SUCCESS,)),
    Row("cancelled task", undisturbed, (shared_connection,), [insert()], (SUCCESS, NO_EFFECT)),
    Row("lock timeout", locked, (*BOTH, script), [insert()], (NO_EFFECT,), "database is locked"),
    Row("lock timeout with RETURNING", locked, (statement,), [insert(returning="x")], (NO_EFFECT,), "database is locked"),
    Row("deferred constraint", undisturbed, (*BOTH, repeated_commit), [insert(parent="7")], (NO_EFFECT,), "FOREIGN KEY constraint failed"),
    Row("deferred constraint with RETURNING", undisturbed, BOTH, [insert(parent="7", returning="x")], (NO_EFFECT,), "FOREIGN KEY"),
    Row("size limit", undisturbed, (*BOTH, repeated_commit), [insert("zeroblob(1500000)")], (NO_EFFECT,), "transaction too large"),
    Row("unencodable result: infinity", undisturbed, BOTH, [insert("9e999", returning="x")], (NO_EFFECT,), "infinite",
        {"rqlite": SUCCESS, "dqlite": SUCCESS}),
    Row("unencodable result: invalid UTF-8", undisturbed, BOTH, [insert("x'ff'", returning="CAST(x AS TEXT)")], (NO_EFFECT,), "not valid UTF-8"),
    Row("partly executed script", undisturbed, (script,), [insert(), insert("NULL")], (PARTIAL,), "", {"atomic-scripts": NO_EFFECT}),
    # The next leader commits the write, or runs it again.
    Row("lost quorum", without_quorum, (*BOTH, repeated_commit), [insert()], ANY),
    Row("leader change: transfer", transferred, (transaction, *CARELESS), [insert()], ERROR, "", LOST),
    Row("leader change: transfer", transferred, (retried(transaction),), [insert()], ANY, "", RESOLVED),
    Row("leader change: crash", crashed, (retried(statement), retried(transaction)), [insert()], ANY, "", RESOLVED),
    Row("leader change: crash", crashed, (retried(script),), [insert()] * 3, (*ANY, PARTIAL)),
    Row("leader change: crash before the commit", crashed_early, CARELESS, [insert()], ERROR, "", LOST),
]
COUNT = insert("(SELECT count(*) FROM parent)", returning="x")
# For clients whose URL makes their transactions concurrent.
CONCURRENT_ROWS = [
    Row("concurrent, no conflict", conflicting, (transaction,), [insert()], (SUCCESS,)),
    Row("concurrent, conflict", conflicting, (transaction, repeated_commit), [COUNT], (NO_EFFECT,), "database is locked"),
    Row("concurrent, conflict", conflicting, (retried(transaction),), [COUNT], (SUCCESS,)),
    Row("concurrent, leader change: transfer", transferred, (ignored_errors,), [insert()], ERROR, "", LOST),
    Row("concurrent, leader change: crash", crashed, (retried(transaction),), [insert()], ANY, "", RESOLVED),
]


def problem(row, client, report, is_script, stored):
    """Why the client's report is wrong, or None. `stored` of its rows are in the database."""
    outcome = report.outcome
    exceptions = [row.exceptions[key] for key in (client.name, *client.traits, client.protocol) if key in row.exceptions]
    allowed = exceptions[:1] or list(row.reports)
    if outcome == NO_EFFECT and allowed == [PARTIAL] and client.protocol == "dqlite":
        # As in dqlite and SQLite, the error of a constraint describes only the statement that failed.
        outcome = PARTIAL
    unknown = range(report.rows + 1) if is_script else [0, report.rows]
    if stored not in {SUCCESS: [report.rows], NO_EFFECT: [0], UNKNOWN: unknown, PARTIAL: range(1, report.rows)}[outcome]:
        return f"reported {outcome}, and {stored} rows are stored"
    if outcome not in allowed:
        return f"reported {outcome}, expected {' or '.join(allowed)}"
    if outcome != SUCCESS and not re.search(row.error, report.error):
        return f"expected the error '{row.error}'"
    return None


def check(nodes, clients, row, application, tag):
    habit = application.__name__.replace("_", " ")
    is_transaction = not habit.endswith(("statement", "script"))
    run = Run(nodes, clients, application, [text.replace("TAG", str(tag)) for text in [insert()] * is_transaction + row.sql])
    row.failure(run)
    nodes.leader()
    for client in clients:
        # This write also shows that the client has left no lock.
        wait_for(f"the write lock of {client.name}", lambda client=client: "error" not in nodes.request(
            STANDBY, f"/{client.database}/db/execute", ["DELETE FROM parent"])[1])
        stored = len(nodes.column(client.database, f"SELECT tag FROM t WHERE tag = {tag}"))
        name, report = f"{row.name}, {habit}: {client.name}", run.reports[client]
        if reason := problem(row, client, report, habit.endswith("script"), stored):
            print(f"not ok - {name}: {reason}: {report.error:.300}")
        else:
            print(f"ok - {name}" + (f": {stored} rows, {report.outcome} {report.error:.300}" if os.environ.get("VERBOSE") else ""))


def main():
    sys.stdout.reconfigure(line_buffering=True)
    with contextlib.ExitStack() as stack:
        # The replicas' files.
        os.environ["TMPDIR"] = stack.enter_context(tempfile.TemporaryDirectory())
        chosen = [it for it in DESCRIPTIONS if it["name"] in os.environ.get("CLIENTS", it["name"]).split(",")]
        clients = [Client(it) for it in chosen]
        concurrent = [Client(it, is_concurrent=True) for it in chosen if "concurrent" in it["traits"]]
        for client in clients + concurrent:
            stack.callback(client.process.kill)
        nodes = stack.enter_context(Nodes())
        for client in clients:
            nodes.execute(client.database, "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
                          "CREATE TABLE t(tag, x NOT NULL, parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)")
        rows = [row for row in ROWS + CONCURRENT_ROWS if any(part in row.name for part in sys.argv[1:] or [""])]
        cells = [(row, application) for row in rows for application in row.applications]
        for tag, (row, application) in enumerate(cells):
            check(nodes, concurrent if row in CONCURRENT_ROWS else clients, row, application, tag)
    print("end")


main()
