"""Checks libSQL's embedded replicas with its clients for JavaScript and Python, under random writes and faults.

    replicas.py [SEED]

Each local file is compared with an export, and checked by SQLite. The environment and the output are those of conformance/matrix.py.
"""

import contextlib
import itertools
import json
import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path

import nodes as harness
from nodes import STANDBY, VOTERS, Nodes, wait_for

CLIENTS = {
    "js": ["node", f"{os.environ['FERROLITE_CACHE']}/node/replica.mjs"],
    "python": [sys.executable, Path(__file__).parent / "replica.py"],
}
GONE = "delete the local file"
# A small log makes a node that was down need a snapshot, and makes the leader find changed pages without the log.
harness.OPTIONS[:] = ["--log-mib", "4", "--max-transaction-mib", "32"]
RANDOM = random.Random(int(sys.argv[1]) if sys.argv[1:] else 1)
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
NUMBERS = itertools.count()


class FixedRoles(Nodes):
    """The standby never replaces a voter that is down."""

    def start(self, node, *how):
        super().start(node, *how, *(["--non-voter"] if node == STANDBY else []))


class Replica:
    def __init__(self, kind, url, file=None):
        self.kind, self.url, self.file = kind, url, file or WORK / f"{kind}-{next(NUMBERS)}.db"
        self.process = subprocess.Popen([*CLIENTS[kind], self.file, url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        CLEANUP.callback(self.close)
        self.opening = json.loads(self.process.stdout.readline())

    def close(self):
        self.process.kill()
        self.process.wait()

    def reopened(self):
        self.close()
        return Replica(self.kind, self.url, self.file)

    def call(self, sql=""):
        print(sql, file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def run(self, sql=""):
        outcome = self.call(sql)
        assert "error" not in outcome, (self.kind, sql, outcome, self.opening)
        return outcome["rows"]

    def content(self):
        """Reads a copy of the files, so that the client's WAL stays as it is."""
        for suffix in "", "-wal":
            Path(f"{WORK}/copy.db{suffix}").unlink(missing_ok=True)
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(f"{self.file}{suffix}", f"{WORK}/copy.db{suffix}")
        return content_of(WORK / "copy.db")


def content_of(file):
    with contextlib.closing(sqlite3.connect(file)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)], file
        schema = db.execute("SELECT type, name, sql FROM sqlite_master ORDER BY name").fetchall()
        return schema, [db.execute(f"SELECT * FROM {name}").fetchall() for kind, name, _ in schema if kind == "table"]


def url_of(node, database):
    return f"http://{NODES.addresses[node]}/{database}"


def export(database):
    (WORK / "export.db").write_bytes(DIRECT.open(url_of(STANDBY, database) + "/db/backup").read())
    return WORK / "export.db"


def compare(database, replicas):
    expected = content_of(export(database))
    for replica in replicas:
        replica.run()
        assert replica.content() == expected, f"{replica.file} differs from the export"


def random_writes(database, count):
    for _ in range(count):
        key, size, number = RANDOM.randrange(2000), RANDOM.choice([5, 300, 9000]), next(NUMBERS)
        NODES.execute(database, *RANDOM.choice([
            [f"REPLACE INTO t SELECT value, value % 17, randomblob({size}) FROM generate_series({key}, {key + 60})"],
            [f"REPLACE INTO t VALUES ({key}, {number}, 'x')"],
            [f"UPDATE t SET n = n + 1 WHERE id BETWEEN {key} AND {key + 200}"],
            [f"DELETE FROM t WHERE id BETWEEN {key} AND {key + 100}"],
            ["DROP TABLE IF EXISTS extra", f"CREATE TABLE extra AS SELECT id, n AS c{number} FROM t", f"CREATE INDEX i{number} ON extra(id)"],
        ]))


def create(database):
    NODES.execute(database, "CREATE TABLE t(id INTEGER PRIMARY KEY, n INTEGER, data BLOB)", "CREATE INDEX by_n ON t(n)")


def a_new_database_and_own_writes_through_each_node():
    replicas = [Replica(kind, url_of(node, "own") + end) for kind in CLIENTS for node, end in zip((*VOTERS, STANDBY), ["", "/"] * 2)]
    replicas[0].run("CREATE TABLE t(a)")
    for count, replica in enumerate(replicas * 2, 1):
        replica.run(f"INSERT INTO t VALUES ({count})")
        assert replica.run("SELECT count(*) FROM t") == [[count]], replica.kind
    compare("own", replicas)


def random_writes_and_faults():
    create("app")
    replicas = [Replica(kind, url_of(STANDBY, "app")) for kind in CLIENTS]
    late = [Replica(kind, url_of(STANDBY, "app")) for kind in CLIENTS]

    def kill_leader():
        leader = NODES.leader()
        NODES.kill(leader)
        NODES.leader()
        random_writes("app", 5)
        NODES.start(leader)

    def lead_after_a_snapshot():
        follower = next(node for node in VOTERS if node != NODES.leader())
        NODES.kill(follower)
        last = NODES.store(NODES.leader())["raft"]["last_log_index"]
        while NODES.store(NODES.leader())["raft"]["last_snapshot_index"] <= last:
            NODES.execute("other", "DROP TABLE IF EXISTS f", "CREATE TABLE f AS SELECT randomblob(4000) FROM generate_series(1, 1000)")
            random_writes("app", 2)
        NODES.start(follower)
        wait_for("the transfer", lambda: NODES.request(STANDBY, "/leader", {"id": str(follower)})[0] == 200 and NODES.leader() == follower)
        assert "snapshot" in harness.cluster("log", follower), "the follower has caught up without a snapshot"

    def vacuum():
        assert "error" not in NODES.request(STANDBY, "/app/db/execute", ["DELETE FROM t WHERE id % 3 = 0", "VACUUM"])[1]

    def reopen():
        replicas[:] = [replica.reopened() for replica in replicas]

    def add_replica():
        replicas.append(Replica(RANDOM.choice([*CLIENTS]), url_of(STANDBY, "app")))

    events = [kill_leader, lead_after_a_snapshot, *[vacuum, reopen, add_replica] * 2]
    RANDOM.shuffle(events)
    for event in events:
        random_writes("app", 10)
        event()
        random_writes("app", 3)
        compare("app", replicas)
    compare("app", late)


def syncs_end_and_are_current_under_constant_writes():
    NODES.execute("busy", "CREATE TABLE t(id INTEGER PRIMARY KEY, n INTEGER, pad)", "INSERT INTO t VALUES (0, 0, NULL)")
    stop, acknowledged = threading.Event(), []

    def write():
        while not stop.is_set():
            NODES.execute("busy", "INSERT INTO t(n, pad) VALUES (1, randomblob(500))", "UPDATE t SET n = n - 1 WHERE id = 0")
            acknowledged.append(1)

    writers = [threading.Thread(target=write) for _ in range(4)]
    try:
        for writer in writers:
            writer.start()
        replicas = []
        for step in range(24):
            if step % 6 == 0:
                replicas += [Replica(kind, url_of(RANDOM.choice(VOTERS), "busy")) for kind in CLIENTS]
            for replica in RANDOM.sample(replicas, 2):
                before = len(acknowledged)
                replica.run()
                ((count, total),) = replica.run("SELECT count(*), sum(n) FROM t")
                assert count > before and total == 0, (replica.kind, before, count, total)
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    compare("busy", replicas)


def generation(database):
    return NODES.json(STANDBY, f"/{database}/info")["current_generation"]


def only_changes_are_transferred():
    create("small")
    NODES.execute("small", "INSERT INTO t SELECT value, 0, randomblob(1000) FROM generate_series(1, 2000)")
    first = generation("small")
    assert NODES.request(STANDBY, f"/small/sync/{first}/1/129") == (400, f'{{"generation":{first}}}')
    for _ in range(20):
        NODES.execute("small", "UPDATE t SET data = randomblob(1000) WHERE id = 7")
    assert len(DIRECT.open(url_of(STANDBY, f"small/sync/{first}/1/129")).read()) <= 3 * 4120
    assert NODES.request(STANDBY, f"/small/sync/{first}/1/129", ["frames"])[0] == 405
    assert "small" in (kept := NODES.column("ferrolite.replicas", "SELECT database FROM history")) and "other" not in kept


def the_journal_is_bounded():
    create("churn")
    current, late = Replica("python", url_of(STANDBY, "churn")), Replica("js", url_of(STANDBY, "churn"))
    for _ in range(14):
        NODES.execute("churn", "REPLACE INTO t SELECT value, 0, printf('%.3900c', char(65 + abs(random()) % 26)) FROM generate_series(1, 1500)")
        current.run()
    assert NODES.column("ferrolite.replicas", "SELECT sum(frames) FROM batch WHERE database = 'churn'")[0] <= 16384
    assert GONE in late.call()["error"]
    compare("churn", [current])


def concurrent_transactions_arrive_whole():
    create("overlap")
    replicas = [Replica(kind, url_of(STANDBY, "overlap")) for kind in CLIENTS]
    batons = [NODES.hrana(STANDBY, "overlap", "BEGIN CONCURRENT") for _ in range(3)]
    insert = "INSERT INTO t(n, data) SELECT value, randomblob(900) FROM generate_series(1, 50)"
    batons = [NODES.hrana(STANDBY, "overlap", insert, baton) for baton in batons]
    for committed, baton in enumerate(reversed(batons), 1):
        NODES.hrana(STANDBY, "overlap", "COMMIT", baton)
        compare("overlap", replicas)
        assert all(it.run("SELECT count(*) FROM t") == [[50 * committed]] for it in replicas)


def another_history_is_an_error():
    def drop():
        subprocess.run([os.environ["SERVER_PROGRAM"], "drop", "--servers", NODES.addresses[STANDBY], "--yes", "again"], check=True,
                       capture_output=True)
        create("again")

    def restore():
        DIRECT.open(url_of(STANDBY, "again/boot"), saved)
        DIRECT.open(url_of(STANDBY, "ferrolite.replicas/boot"), saved_journal)

    create("again")
    for replace in drop, restore:
        old = [Replica(kind, url_of(STANDBY, "again")) for kind in CLIENTS]
        saved, saved_journal = export("again").read_bytes(), export("ferrolite.replicas").read_bytes()
        random_writes("again", 5)
        compare("again", old)
        before = old[0].content()
        replace()
        new = [Replica(kind, url_of(STANDBY, "again")) for kind in CLIENTS]
        random_writes("again", 8)
        compare("again", new)
        for replica in old:
            assert GONE in replica.call()["error"] and replica.content() == before


with contextlib.ExitStack() as CLEANUP:
    WORK = Path(CLEANUP.enter_context(tempfile.TemporaryDirectory()))
    NODES = CLEANUP.enter_context(FixedRoles())
    for check in (a_new_database_and_own_writes_through_each_node, random_writes_and_faults, syncs_end_and_are_current_under_constant_writes,
                  only_changes_are_transferred, concurrent_transactions_arrive_whole, another_history_is_an_error, the_journal_is_bounded):
        try:
            check()
            print(f"ok - embedded replicas: {check.__name__.replace('_', ' ')}", flush=True)
        except (AssertionError, KeyError, OSError) as error:
            print(f"not ok - embedded replicas: {check.__name__}: {error!r:.600}", flush=True)
print("end")
