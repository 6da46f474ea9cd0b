"""No process notices which one runs the node of a path."""

import contextlib
import gc
import itertools
import os
import signal
import threading

import pytest
from support import TIMEOUT, one, python, run, started, until

import ferrolite

OWNER = """
    db = ferrolite.connect(sys.argv[1])
    db.execute("CREATE TABLE t(a)")
    print(flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def owner(tmp_path):
    with started(python(OWNER, tmp_path)) as process:
        process.stdout.readline()
        yield process


@pytest.fixture
def guest(tmp_path, owner):
    with contextlib.closing(ferrolite.connect(tmp_path, failover_timeout=TIMEOUT)) as db:
        yield db


def test_an_exiting_owner_lets_a_transaction_finish(tmp_path, owner, guest):
    def refuses_new_work():
        with contextlib.suppress(ferrolite.UnavailableError):
            ferrolite.connect(tmp_path, failover_timeout=0.05).close()
            return False
        return True

    guest.create_function("number", 1, int)
    with guest:
        guest.execute("INSERT INTO t VALUES (number(1))")
        owner.stdin.close()
        until(refuses_new_work)
        guest.execute("INSERT INTO t VALUES (number(2))")
    assert owner.wait() == 0
    assert one(guest, "SELECT count(*) FROM t") == 2


def test_every_call_takes_over(owner, guest):
    guest.isolation_level = None
    with guest.changes(tables="t") as feed, guest.lease("job", ttl=TIMEOUT) as lease:
        owner.communicate()
        guest.executemany("INSERT INTO t VALUES (?)", [(1,), (2,)])
        assert list(itertools.islice((it.after for it in feed if it.table == "t" and it.after), 2)) == [
            {"a": 1},
            {"a": 2},
        ]
        guest.transact(lease.fence)


def test_a_guest_waits_for_a_paused_owner(tmp_path, owner):
    owner.send_signal(signal.SIGSTOP)
    timer = threading.Timer(1, owner.send_signal, [signal.SIGCONT])
    timer.start()
    ferrolite.connect(tmp_path, failover_timeout=TIMEOUT).close()
    timer.join()


def test_a_guests_functions_run_before_and_after_it_takes_over(tmp_path, owner, guest):
    class Count:
        rows = 0

        def step(self, value):
            self.rows += 1

        def finalize(self):
            return -self.rows

    guest.create_function("lower", 1, lambda text: f"{text} in {os.getpid()}")
    guest.create_function("fail", 0, lambda: 1 / 0)
    guest.create_aggregate("count", 1, Count)
    guest.executescript("INSERT INTO t VALUES ('x'), ('x'), ('y')")
    for _ in range(2):
        rows = guest.execute("SELECT lower(a), count(a), count(*) FROM t GROUP BY a").fetchall()
        assert rows == [(f"x in {os.getpid()}", -2, 2), (f"y in {os.getpid()}", -1, 1)]
        with pytest.raises(ferrolite.OperationalError) as raised:
            guest.execute("SELECT fail()")
        assert isinstance(raised.value.__cause__, ZeroDivisionError)
        owner.kill()
        owner.wait()
    guest.close()
    assert not [name for name in os.listdir(tmp_path) if name.startswith("functions")]


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_recycled_workers_have_no_error(tmp_path, method):
    (tmp_path / "pool.py").write_text("""
import multiprocessing, sys, ferrolite
def work(path):
    db = ferrolite.connect(path, timeout=60, failover_timeout=60)
    for _ in range(10):
        with db:
            db.execute("INSERT INTO t VALUES (1)")
            db.execute("UPDATE t SET a = 2 WHERE rowid = last_insert_rowid()")
if __name__ == "__main__":
    ferrolite.connect(":memory:").close()
    ferrolite.connect(sys.argv[1]).execute("CREATE TABLE t(a)").connection.close()
    with multiprocessing.get_context(sys.argv[2]).Pool(4, maxtasksperchild=2) as pool:
        pool.map(work, [sys.argv[1]] * 32, chunksize=1)
    print(ferrolite.connect(sys.argv[1]).execute("SELECT sum(a) FROM t").fetchone()[0])
""")
    assert run([python("")[0], tmp_path / "pool.py", tmp_path / "db", method]) == "640\n"


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_collected_connections_free_their_nodes(tmp_path):
    def open_files():
        links = []
        for name in os.listdir("/proc/self/fd"):
            # A node that stops may close the descriptor meanwhile.
            with contextlib.suppress(FileNotFoundError):
                links.append(os.readlink(f"/proc/self/fd/{name}"))
        return [link for link in links if link.startswith(str(tmp_path))]

    for number in range(3):
        with ferrolite.connect(tmp_path / str(number)) as db:
            db.execute("CREATE TABLE t(a)")
    assert open_files()
    del db
    gc.collect()
    until(lambda: not open_files())


def test_a_reopened_node_stops_although_it_was_in_use_when_idle_nodes_were_swept(tmp_path):
    code = """
        import time, types
        from ferrolite import _local
        now, state = 0.0, _local._state()
        _local.time = types.SimpleNamespace(monotonic=lambda: now)
        for _ in range(2):
            ferrolite.connect(sys.argv[1]).close()
        db = ferrolite.connect(sys.argv[1])
        for _ in range(2):
            state.alarms.put(None)
            while not state.alarms.empty():
                time.sleep(0.01)
        db.close()
        assert state.directories
        sweeper, now = state.sweeper, 2.0
        sweeper.join()
        print(len(state.directories))
    """
    assert run(python(code, tmp_path)) == "0\n"


def test_a_node_that_has_written_stops_with_its_last_connection(tmp_path):
    for sql in ["CREATE TABLE t(a)", "SELECT * FROM t", "SELECT * FROM t", "INSERT INTO t VALUES (1)"]:
        with contextlib.closing(ferrolite.connect(tmp_path)) as db, db:
            db.execute(sql)
    assert run(python("ferrolite.Node(sys.argv[1]).close()", tmp_path)) == ""
    for _ in range(2):
        ferrolite.connect(tmp_path).close()
    ferrolite.Node(tmp_path).close()
