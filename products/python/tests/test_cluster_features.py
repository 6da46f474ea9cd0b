"""TLS, users, encryption, backup, the change feed, migrations and leases."""

import asyncio
import contextlib
import sqlite3

import pytest
from support import one, program, run

import ferrolite
import ferrolite.aio

STEPS = [("1 table", "CREATE TABLE t(a)"), ("2 row", "INSERT INTO t VALUES (7)")]


def test_tls_and_users(tmp_path):
    run(program("certificate", tmp_path, "--node", "127.0.0.1"))
    files = {f"tls_{name}": tmp_path / "127.0.0.1" / f"{name}.pem" for name in ("cert", "key", "ca")}
    with (
        ferrolite.Node(1, "127.0.0.1:0", tmp_path / "node", **files) as node,
        contextlib.closing(node.connect("app")) as db,
    ):
        db.migrate(STEPS)
        db.users.add("root", "a long password", {"*": "admin"})
        db.users.add("reader", "p@ss/word, too", {"app": "read"})
        token = db.users.create_token("reader", "script")
        assert ferrolite.User("reader", True, {"app": "read"}, ["script"]) in db.users.list()
        url, trust = f"ferrolite://{node.address}/app", {"tls_ca": files["tls_ca"]}
        logins = [(url.replace("//", "//reader:p%40ss%2Fword%2C%20too@"), trust), (f"{url}?token={token}", trust)]
        for location, options in logins:
            with contextlib.closing(ferrolite.connect(location, **options)) as reader:
                assert one(reader, "SELECT * FROM t") == 7
                with pytest.raises(ferrolite.OperationalError, match="readonly|read-only|not authorized"):
                    reader.executemany("INSERT INTO t VALUES (?)", [(1,), (2,)])
        ferrolite.connect(url, **files).close()
        db.users.revoke_tokens("reader", "script")
        for options in ({}, trust, trust | {"token": token}, trust | {"user": "reader", "password": "wrong"}):
            with pytest.raises(ferrolite.DatabaseError) as raised:
                ferrolite.connect(url, **options)
            assert raised.value.sqlite_errorcode == ferrolite.SQLITE_AUTH


def test_a_continuous_backup_can_be_restored(tmp_path):
    with (
        ferrolite.Node(tmp_path / "node", backup=tmp_path / "backup") as node,
        contextlib.closing(node.connect("app")) as db,
    ):
        db.migrate(STEPS)
    run(program("restore", tmp_path / "backup", "--database", "app", tmp_path / "restored.db"))
    with contextlib.closing(sqlite3.connect(tmp_path / "restored.db")) as restored:
        assert one(restored, "SELECT * FROM t") == 7


def test_copies_to_and_from_sqlite(db, tmp_path):
    db.migrate(STEPS)
    db.export_file(tmp_path / "copy.db")
    with pytest.raises(FileExistsError):
        db.export_file(tmp_path / "copy.db")
    with pytest.raises(ferrolite.DatabaseError, match="exists"):
        db.import_file(tmp_path / "copy.db")
    with contextlib.closing(sqlite3.connect(":memory:")) as other:
        db.backup(other)
        assert one(other, "SELECT * FROM t") == 7
    db.executescript("DROP TABLE t")
    db.import_file(tmp_path / "copy.db", replace=True)
    assert one(db, "SELECT * FROM t") == 7
    assert [it.name for it in tmp_path.iterdir()] == ["copy.db"]


def test_migrations_apply_once(db):
    assert (db.migrate(STEPS[:1]), db.migrate(dict(STEPS)), db.migrate(STEPS)) == (["1 table"], ["2 row"], [])
    with pytest.raises(ferrolite.MigrationError, match="newer"):
        db.migrate(STEPS[:1])
    assert db.migrate(STEPS[:1], accept_newer_schema=True) == []


def test_the_change_feed_continues_after_a_failover(cluster):
    db = cluster.connect(isolation_level=None)
    db.migrate(STEPS)
    with db.changes(tables=["t"]) as feed:
        db.execute("UPDATE t SET a = 'x'")
        first = next(feed)
        assert (first.operation, first.table, first.rowid, first.before, first.after) == (
            "update",
            "t",
            1,
            {"a": 7},
            {"a": "x"},
        )
        cluster.kill_leader()
        db.execute("DELETE FROM t")
        assert next(feed).operation == "delete"
    assert [it.before for it in db.changes(first.position, follow=False)] == [{"a": "x"}]


def test_a_lease_has_one_holder_and_fences_writes(node):
    with contextlib.closing(node.connect("app")) as db:
        with db.lease("job") as first:
            assert first.is_held and db.try_lease("job") is None
            db.transact(first.fence)
        assert not first.is_held
        with db.lease("job") as second:
            assert second.token > first.token
            db.executescript("UPDATE ferrolite_leases SET token = token + 1, holder = 0, version = version + 1")
            with pytest.raises(ferrolite.LeaseLostError):
                db.transact(second.fence)


def test_the_same_with_asyncio(node):
    async def main():
        async with ferrolite.aio.connect("app", node=node) as db:
            db.row_factory = ferrolite.aio.Row
            await db.migrate(STEPS)
            async with db.lease("job") as lease, db.changes(tables="t") as feed:
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(anext(feed), 0.01)
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(db.lease("job"), 0.01)

                async def write(db):
                    await lease.fence(db)
                    await db.executemany("INSERT INTO t VALUES (:a)", [{"a": 8}, {"a": 9}])

                await db.transact(write)
                assert [(await anext(feed)).after for _ in range(2)] == [{"a": 8}, {"a": 9}]
            async with db.execute("SELECT a FROM t") as cursor:
                assert [row["A"] async for row in cursor] == [7, 8, 9]
        with pytest.raises(ferrolite.ProgrammingError, match="closed"):
            await db.execute("SELECT 1")

    asyncio.run(main())


def test_encryption_at_rest(tmp_path):
    directory, key, wrong = tmp_path / "node", tmp_path / "key", tmp_path / "wrong"
    key.write_text("1f" * 16 + "a7" * 16)
    wrong.write_text("2e" * 16 + "b8" * 16)
    with (
        ferrolite.Node(1, "127.0.0.1:0", directory, encryption_key_file=key) as node,
        contextlib.closing(node.connect("app")) as db,
    ):
        db.executescript("CREATE TABLE t(a); INSERT INTO t VALUES ('a marker')")
    stored = [path.read_bytes() for path in directory.rglob("*") if path.is_file()]
    assert sum(map(len, stored)) > 8192
    assert not any(b"a marker" in content or b"SQLite format" in content for content in stored)
    for options in ({}, {"encryption_key_file": wrong}):
        with pytest.raises(ferrolite.Error, match="key"):
            ferrolite.Node(1, "127.0.0.1:0", directory, **options)
    with (
        ferrolite.Node(1, "127.0.0.1:0", directory, encryption_key_command=f"cat '{key}'") as node,
        contextlib.closing(node.connect("app")) as db,
    ):
        assert one(db, "SELECT a FROM t") == "a marker"
