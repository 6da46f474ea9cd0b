"""Stock SQLite replays the committed history of concurrent and ordinary transactions, and must give the same answers."""

import contextlib
import itertools
import random
import sqlite3
import threading

import pytest
from support import one, program, run, until

import ferrolite

SCHEMA = """
    CREATE TABLE history(transaction_id PRIMARY KEY, position) WITHOUT ROWID;
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance CHECK (balance >= 0), entries DEFAULT 0);
    CREATE TABLE entry(id INTEGER PRIMARY KEY AUTOINCREMENT, account REFERENCES account, code UNIQUE, padding);
    CREATE INDEX by_account ON entry(account);
    CREATE VIRTUAL TABLE words USING fts5(body);
    CREATE TRIGGER entered AFTER INSERT ON entry BEGIN
        UPDATE account SET entries = entries + 1 WHERE id = new.account;
        INSERT INTO words(rowid, body) VALUES (new.id, 'a' || new.account);
    END;
    WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 29) INSERT INTO account(id, balance) SELECT i, 50 FROM n;
"""
INSERT = "INSERT INTO entry VALUES (NULL, :a + :n / 45 * 30, :code, zeroblob(:n * 40)) RETURNING id"
STATEMENTS = [
    *[INSERT] * 4,
    "SELECT balance FROM account WHERE id = :a",
    "SELECT count(*) FROM entry WHERE account = :a",
    "SELECT rowid FROM words WHERE words MATCH 'a' || :a ORDER BY 1",
    "UPDATE account SET balance = balance - :n WHERE id = :a",
    "UPDATE account SET balance = balance + :n WHERE id = :a RETURNING balance",
    "DELETE FROM entry WHERE id = (SELECT max(id) FROM entry WHERE account = :a)",
    "SAVEPOINT s",
    "ROLLBACK TO s",
]
# The client does not see this count, so it is that of the commit.
MARK = "INSERT INTO history SELECT ?, count(*) FROM history"
TABLES = ["account", "entry", "sqlite_sequence"]


def answer(db, sql, parameters):
    try:
        cursor = db.execute(sql, parameters)
        return cursor.fetchall(), cursor.rowcount
    except (ferrolite.IntegrityError, sqlite3.IntegrityError) as error:
        return str(error)


def test_stock_sqlite_replays_the_history(cluster):
    cluster.observer.executescript(SCHEMA)
    seen, committed, stop = {}, [], threading.Event()

    def work(number, db):
        rng = random.Random(number)

        def transaction(db):
            steps = []
            for sql in ["SAVEPOINT s", *rng.choices(STATEMENTS, k=4)]:
                parameters = {"a": rng.randrange(30), "n": rng.randrange(50), "code": rng.randrange(3000)}
                steps.append((sql, parameters, answer(db, sql, parameters)))
            name = f"{number} {rng.getrandbits(64)}"
            seen[name] = steps
            db.execute(MARK, (name,))
            return name

        db.execute("PRAGMA foreign_keys = ON")
        while not stop.is_set():
            committed.append(db.transact(transaction, concurrent=number > 0))

    connections = [cluster.connect(check_same_thread=False, timeout=60) for _ in range(6)]
    threads = [threading.Thread(target=work, args=it) for it in enumerate(connections)]
    try:
        for thread in threads:
            thread.start()
        until(lambda: len(committed) >= 150)
        cluster.kill_leader()
        until(lambda: len(committed) >= 300)
        assert all(it.is_alive() for it in threads)
    finally:
        stop.set()
        for thread in threads:
            thread.join()

    with contextlib.closing(sqlite3.connect(":memory:")) as exported:
        cluster.observer.backup(exported)
        assert exported.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        exported.execute("INSERT INTO words(words) VALUES ('integrity-check')")
        order = [name for (name,) in exported.execute("SELECT transaction_id FROM history ORDER BY position")]
        stored = [exported.execute(f"SELECT * FROM {it}").fetchall() for it in TABLES]
    assert sorted(order) == sorted(committed)
    assert len(seen) > len(order), "no attempt has failed"
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as stock:
        stock.executescript(f"PRAGMA foreign_keys = ON; {SCHEMA}")
        for name in order:
            stock.execute("BEGIN")
            for sql, parameters, expected in seen[name]:
                # A reserved rowid counts as part of the statement.
                named = sql.replace("NULL", str(expected[0][0][0])) if sql == INSERT and expected[1] == 1 else sql
                assert answer(stock, named, parameters) == expected, (name, sql, parameters)
            stock.execute("COMMIT")
        assert [stock.execute(f"SELECT * FROM {it}").fetchall() for it in TABLES] == stored


def test_the_feed_and_the_backup_see_ordinary_transactions(tmp_path):
    with ferrolite.Node(tmp_path / "node", backup=tmp_path / "backup") as node, contextlib.ExitStack() as stack:
        dbs = [stack.enter_context(contextlib.closing(node.connect("app", isolation_level=None))) for _ in range(3)]
        dbs[0].execute("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        feed = dbs[0].changes()
        for number, db in enumerate(dbs):
            db.execute("BEGIN CONCURRENT")
            db.executemany("INSERT INTO t(a) VALUES (?)", [(number,), (number,)])
        dbs[2].execute("SELECT count(*) FROM t")
        dbs[1].execute("COMMIT")
        with pytest.raises(ferrolite.OperationalError):
            dbs[2].execute("COMMIT")
        dbs[0].execute("COMMIT")
        rows = dbs[0].execute("SELECT * FROM t ORDER BY a DESC, id").fetchall()
        assert [a for _, a in rows] == [1, 1, 0, 0]
        assert [(it.rowid, it.after["a"]) for it in itertools.islice(feed, 4)] == rows
    run(program("restore", tmp_path / "backup", "--database", "app", tmp_path / "restored.db"))
    with contextlib.closing(sqlite3.connect(tmp_path / "restored.db")) as restored:
        assert restored.execute("SELECT * FROM t ORDER BY a DESC, id").fetchall() == rows


def test_the_setting_and_a_connections_functions_apply_after_a_reconnection(proxy):
    with contextlib.closing(ferrolite.connect(proxy.url)) as db:
        db.execute("PRAGMA ferrolite_concurrent = immediate")
        db.create_function("lower", 1, str.lower)
        db.execute("SELECT 1")
        proxy.disconnect()
        assert one(db, "PRAGMA ferrolite_concurrent") == "immediate"
        db.execute("BEGIN CONCURRENT")
        with pytest.raises(ferrolite.OperationalError, match="every node"):
            db.execute("SELECT lower('É')")


def test_a_concurrent_transaction_calls_its_connections_functions(db):
    db.execute("CREATE TABLE t(a)")
    db.create_function("lower", 1, str.lower, deterministic=True)
    db.transact(lambda it: it.execute("INSERT INTO t VALUES (lower('É'))"), concurrent=True)
    assert one(db, "SELECT * FROM t") == "é"
