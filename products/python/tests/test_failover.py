"""What a program learns when a leader or a connection is lost."""

import asyncio
import contextlib
import threading

import pytest
from support import free_addresses, harness, one, program, run, until

import ferrolite
import ferrolite.aio


def test_connections_follow_the_leader(cluster):
    idle, writing, begun = cluster.connect(), cluster.connect(), cluster.connect(autocommit=False)
    idle.executescript("CREATE TABLE t(a); PRAGMA case_sensitive_like = ON; INSERT INTO t VALUES ('kept')")
    writing.execute("INSERT INTO t VALUES ('lost')")
    cluster.kill_leader()

    assert one(idle, "SELECT 'a' LIKE 'A'") == 0
    with pytest.raises(ferrolite.OperationalError, match="last_insert_rowid"):
        idle.execute("SELECT last_insert_rowid()")
    for _ in range(2):
        with pytest.raises(ferrolite.TransactionAbortedError):
            writing.execute("INSERT INTO t VALUES ('must not commit on its own')")
        assert writing.in_transaction
    for _ in range(2):
        with pytest.raises(ferrolite.TransactionAbortedError):
            writing.commit()
    assert not writing.in_transaction
    begun.execute("INSERT INTO t VALUES ('after')")
    begun.commit()
    assert writing.execute("SELECT * FROM t").fetchall() == [("kept",), ("after",)]


def test_new_connections_stay_with_the_cluster_of_the_process(tmp_path):
    (address,) = free_addresses(1)

    def connect():
        ferrolite.connect(f"ferrolite://{address}/app", failover_timeout=3).close()

    @contextlib.contextmanager
    def new_cluster(name):
        with harness.Node(program(), 1, f"{tmp_path}/{name}", address=address) as node:
            node.start("--bootstrap")
            yield

    def refusal():
        with pytest.raises(ferrolite.UnavailableError, match="another cluster") as error:
            connect()
        return str(error.value).split("`")[1].split()[1:]

    ferrolite.forget_cluster(address)
    with new_cluster("first"):
        connect()
    with new_cluster("declared"):
        run(program(*refusal()))
        connect()
    with new_cluster("accepted"):
        refusal()
        ferrolite.forget_cluster(address)
        connect()
    with ferrolite.Node(1, address, tmp_path / "embedded"):
        connect()


@pytest.mark.parametrize("is_setting", [False, True])
def test_a_concurrent_transaction_needs_four_attempts_at_most(cluster, is_setting):
    db = cluster.connect(concurrent=is_setting)
    other = cluster.connect(timeout=0, isolation_level=None)
    other.execute("CREATE TABLE t(a)")

    def count(db):
        rows = one(db, "SELECT count(*) FROM t")
        with contextlib.suppress(ferrolite.OperationalError):
            other.execute("INSERT INTO t VALUES (0)")
        db.execute("INSERT INTO t VALUES (?)", (rows,))

    db.transact(count, concurrent=not is_setting)
    assert other.execute("SELECT * FROM t").fetchall() == [(0,), (0,), (0,), (3,)]


def test_a_commit_with_a_conflict_cannot_be_repeated(cluster):
    db = cluster.connect(isolation_level="CONCURRENT")
    db.execute("CREATE TABLE t(a UNIQUE)")
    db.execute("INSERT INTO t VALUES (1), (2)")
    cluster.observer.executescript("INSERT INTO t VALUES (1)")
    for _ in range(2):
        with pytest.raises(ferrolite.OperationalError, match="database is locked"):
            db.commit()
    db.rollback()
    assert db.execute("SELECT * FROM t").fetchall() == [(1,)]


def test_transact_loses_and_repeats_nothing(cluster):
    cluster.observer.executescript("CREATE TABLE counter(n); INSERT INTO counter VALUES (0)")
    acknowledged, unknown, stop = [], [], threading.Event()

    def increment(db):
        value = one(db, "SELECT n FROM counter") + 1
        db.execute("UPDATE counter SET n = ?", (value,))
        return value

    def work(db):
        while not stop.is_set():
            try:
                acknowledged.append(db.transact(increment))
            except ferrolite.OutcomeUnknownError as error:
                unknown.append(error)

    threads = [threading.Thread(target=work, args=(cluster.connect(check_same_thread=False),)) for _ in range(4)]
    for thread in threads:
        thread.start()
    try:
        until(lambda: len(acknowledged) > 30)
        cluster.kill_leader()
        before = len(acknowledged)
        until(lambda: len(acknowledged) > before + 30)
        assert all(thread.is_alive() for thread in threads)
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    final = one(cluster.observer, "SELECT n FROM counter")
    assert len(set(acknowledged)) == len(acknowledged) == final and not unknown
    assert max(acknowledged) <= final


@pytest.fixture
def remote(proxy):
    with contextlib.closing(ferrolite.connect(proxy.url)) as db:
        db.execute("CREATE TABLE t(a)")
        yield db


def test_a_lost_response_to_a_write_is_resolved(proxy, remote):
    def insert(db):
        db.execute("INSERT INTO t VALUES (1)")

    def commit():
        with remote:
            insert(remote)

    calls = [
        ("COMMIT", commit),
        ("COMMIT", lambda: remote.transact(insert)),
        ("INSERT", lambda: remote.executescript("INSERT INTO t VALUES (1)")),
        ("RELEASE", lambda: remote.executescript("SAVEPOINT s; INSERT INTO t VALUES (1); RELEASE s")),
    ]
    for count, (marker, call) in enumerate(calls, 1):
        proxy.lose_response_to(marker)
        call()
        assert (proxy.marker, remote.in_transaction, one(remote, "SELECT count(*) FROM t")) == (None, False, count)

    remote.isolation_level = None
    proxy.lose_response_to("INSERT")
    cursor = remote.execute("INSERT INTO t VALUES ('é'), (0.5) RETURNING a AS b")
    assert (cursor.fetchall(), cursor.description[0][0], cursor.rowcount, cursor.lastrowid) == ([("é",), (0.5,)], "b", 2, 6)
    proxy.lose_response_to("INSERT")
    with pytest.raises(ferrolite.OutcomeUnknownError) as raised:
        remote.execute("INSERT INTO t VALUES (1) RETURNING zeroblob(40000)")
    assert not isinstance(raised.value, ferrolite.OperationalError)
    assert one(remote, "SELECT count(*) FROM t") == 7


def test_what_had_no_effect_is_repeated(proxy, remote):
    for marker in ("SELECT", "BEGIN", "INSERT"):
        proxy.lose_response_to(marker)
        with remote:
            before = one(remote, "SELECT count(*) FROM t")
            remote.execute("INSERT INTO t VALUES (1)")
        assert (proxy.marker, one(remote, "SELECT count(*) FROM t")) == (None, before + 1)


def test_transact_repeats_a_function_that_ignores_the_loss(proxy, remote):
    def careless(db):
        db.execute("INSERT INTO t VALUES (1)")
        with contextlib.suppress(ferrolite.Error):
            db.execute("INSERT INTO t VALUES (2)")
        calls.append(db)

    calls = []
    proxy.lose_response_to("VALUES (2)")
    remote.transact(careless)
    assert (len(calls), remote.execute("SELECT * FROM t").fetchall()) == (2, [(1,), (2,)])


@pytest.mark.parametrize("end", [lambda db: db.commit(), lambda db: db.execute("END"), lambda db: db.executescript("")])
def test_only_transact_ends_its_transaction(db, end):
    db.execute("CREATE TABLE t(a)")
    with pytest.raises(ferrolite.ProgrammingError, match="transact"):
        db.transact(lambda db: (db.execute("INSERT INTO t VALUES (1)"), end(db)))
    assert (db.in_transaction, one(db, "SELECT count(*) FROM t")) == (False, 0)


def test_a_commit_on_a_dead_connection_is_known_to_have_failed(proxy, remote):
    remote.execute("INSERT INTO t VALUES (1)")
    proxy.disconnect()
    with pytest.raises(ferrolite.TransactionAbortedError):
        remote.commit()
    assert one(remote, "SELECT count(*) FROM t") == 0


def test_the_loss_of_a_temporary_table_is_reported(proxy, remote):
    remote.execute("CREATE TEMP TABLE t(a)")
    proxy.disconnect()
    with pytest.raises(ferrolite.OperationalError, match="temporary objects"):
        remote.execute("SELECT * FROM t")


def test_without_a_leader_nothing_runs_and_rollback_works(node):
    db = ferrolite.connect(f"ferrolite://{node.address}/app?failover_timeout=0.2")
    db.executescript("CREATE TABLE t(a); BEGIN; INSERT INTO t VALUES (1)")
    node.close()
    db.rollback()
    with pytest.raises(ferrolite.UnavailableError):
        db.execute("INSERT INTO t VALUES (1)")
    assert not db.in_transaction
    db.close()


def test_a_call_that_has_committed_in_part_says_so(node):
    def rows():
        yield from [(1,), (2,), (3,)]
        node.close()
        yield (4,)

    with contextlib.closing(ferrolite.connect(f"ferrolite://{node.address}/app?failover_timeout=1", autocommit=True)) as db:
        db.execute("CREATE TABLE t(a)")
        with pytest.raises(ferrolite.PartlyAppliedError) as raised:
            db.executemany("INSERT INTO t VALUES (?)", rows())
    assert raised.value.committed == 3


def test_a_commit_is_true_although_that_of_another_task_is_cancelled(node):
    async def main():
        async with ferrolite.aio.connect("app", node=node) as db:
            await db.execute("CREATE TABLE t(a)")
            acknowledged = set()
            for value in range(20):
                await db.execute("INSERT INTO t VALUES (?)", (value,))
                other = asyncio.create_task(db.commit())
                await asyncio.sleep(0)
                other.cancel()
                with contextlib.suppress(ferrolite.Error):
                    await db.commit()
                    acknowledged.add((value,))
                await db.rollback()
            assert set() < acknowledged <= set(await db.execute_fetchall("SELECT a FROM t"))

    asyncio.run(main())


def test_a_read_only_connection_changes_nothing(db, tmp_path):
    db.execute("CREATE TABLE other(a)")
    db.export_file(tmp_path / "copy")
    with contextlib.closing(ferrolite.connect(tmp_path / "kept")) as owner:
        owner.execute("CREATE TABLE t(a)")
        reader = ferrolite.connect(f"file:{tmp_path}/kept?mode=ro", uri=True)
        for call in (
            lambda: db.backup(reader),
            lambda: reader.import_file(tmp_path / "copy", replace=True),
            lambda: reader.migrate([("1", "DROP TABLE t")]),
            lambda: reader.lease("job", ttl=10).__enter__(),
            lambda: reader.users.add("root", "a long password", {"*": "admin"}),
            lambda: reader.executescript("PRAGMA query_only = 0; DROP TABLE t"),
        ):
            with pytest.raises(ferrolite.Error, match="readonly"):
                call()
        reader.close()
        assert owner.execute("SELECT name FROM sqlite_schema").fetchall() == [("t",)]
