"""Ctrl-C, interrupt() and the cancellation of tasks."""

import asyncio
import contextlib
import signal
import threading

import pytest
from support import ENDLESS, one, until

import ferrolite
import ferrolite.aio

FOREVER = ENDLESS + "SELECT count(*) FROM n WHERE i > 1 OR running()"


@pytest.fixture(autouse=True)
def handled_interrupts():
    """A shell's background job starts with SIGINT ignored."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def running(tmp_path):
    """A node whose function running() sets an event."""
    event = threading.Event()
    with ferrolite.Node(1, "127.0.0.1:0", tmp_path, functions=[ferrolite.Function("running", 0, event.set)]) as node:
        with contextlib.closing(node.connect("app")) as db:
            db.execute("CREATE TABLE t(a)")
        yield node, event


@pytest.fixture(params=["embedded", "remote"])
def options(request, running):
    node, _ = running
    return {"database": f"ferrolite://{node.address}/app", "node": node if request.param == "embedded" else None}


@contextlib.contextmanager
def when(event, action):
    """This thread also shows that the statement has released the GIL."""
    event.clear()
    thread = threading.Thread(target=lambda: event.wait(60) and action())
    thread.start()
    yield
    thread.join()


def control_c():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)


def assert_unlocked(options):
    with contextlib.closing(ferrolite.connect(**options)) as other:
        other.execute("BEGIN IMMEDIATE")


@pytest.mark.parametrize("method", ["execute", "executescript"])
@pytest.mark.parametrize("sql", [FOREVER, f"INSERT INTO t {FOREVER}"])
def test_control_c_leaves_no_transaction(running, options, sql, method):
    with contextlib.closing(ferrolite.connect(**options)) as db:
        with when(running[1], control_c), pytest.raises(KeyboardInterrupt):
            getattr(db, method)(sql if method == "execute" else f"BEGIN; INSERT INTO t VALUES (1); {sql}")
        assert (db.in_transaction, one(db, "SELECT count(*) FROM t")) == (False, 0)
        assert_unlocked(options)


def test_an_interrupted_query_keeps_its_transaction(running, options):
    with contextlib.closing(ferrolite.connect(**options)) as db:
        db.execute("INSERT INTO t VALUES (1)")
        with when(running[1], db.interrupt), pytest.raises(ferrolite.OperationalError) as raised:
            db.execute(FOREVER)
        assert raised.value.sqlite_errorname == "SQLITE_INTERRUPT"
        db.commit()
        assert one(db, "SELECT count(*) FROM t") == 1


def test_a_commit_after_an_interrupted_write_reports_what_happened(running, options):
    with contextlib.closing(ferrolite.connect(**options)) as db:
        db.execute("INSERT INTO t VALUES (1)")
        with when(running[1], control_c), pytest.raises(KeyboardInterrupt):
            db.execute(f"INSERT INTO t {FOREVER}")
        assert db.in_transaction
        try:
            db.commit()
            expected = 1
        except ferrolite.OperationalError:
            expected = 0
        assert (db.in_transaction, one(db, "SELECT count(*) FROM t")) == (False, expected)


def test_control_c_ends_a_wait_for_the_write_lock(running, options):
    with contextlib.closing(ferrolite.connect(**options)) as holder:
        holder.execute("BEGIN IMMEDIATE")
        with contextlib.closing(ferrolite.connect(**options, timeout=600)) as db:
            db.set_trace_callback(lambda _: running[1].set())
            with when(running[1], control_c), pytest.raises(KeyboardInterrupt):
                db.execute("BEGIN IMMEDIATE")
            holder.rollback()
            assert (db.in_transaction, one(db, "SELECT 1")) == (False, 1)
            assert_unlocked(options)


def test_cancellation_stops_a_statement(running, options):
    async def main():
        async with ferrolite.aio.connect(**options) as db:
            task = asyncio.create_task(db.execute(f"INSERT INTO t {FOREVER}"))
            await asyncio.to_thread(running[1].wait, 60)
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled() and not db.in_transaction
            assert await db.execute_fetchall("SELECT count(*) FROM t") == [(0,)]

    asyncio.run(main())


async def cancel_after(steps, coroutine, settle):
    """Cancels a task after some turns of the loop. With settle, the thread completes its call in each turn."""
    task = asyncio.ensure_future(coroutine)
    for _ in range(steps):
        await asyncio.sleep(0)
        settle()
    task.cancel()
    await asyncio.wait([task])
    return task


@pytest.mark.parametrize("settles", [False, True])
def test_cancellation_at_any_step_leaves_no_hidden_transaction(options, settles):
    async def insert(db):
        await db.execute("INSERT INTO t VALUES (1)")

    async def insert_and_commit(db):
        try:
            await insert(db)
        except asyncio.CancelledError:
            assert not db.in_transaction
            raise
        await db.commit()

    async def main():
        async with ferrolite.aio.connect(**options) as db:

            def settle():
                if settles:
                    done = threading.Event()
                    db._worker._jobs.put(done.set)
                    done.wait()

            for call in (
                lambda: db.execute("BEGIN IMMEDIATE"),
                lambda: insert_and_commit(db),
                lambda: db.transact(insert),
            ):
                for steps in range(25):
                    task = await cancel_after(steps, call(), settle)
                    if not task.cancelled():
                        task.result()
                        await db.rollback()
                    assert not db.in_transaction
                    assert_unlocked(options)

    asyncio.run(main())


def test_a_cancelled_fetch_loses_no_row_silently(options):
    async def main():
        async with ferrolite.aio.connect(**options) as db:
            cursor, seen = await db.execute(ENDLESS + "SELECT i FROM n LIMIT 60"), []
            for steps in range(30):
                task = await cancel_after(steps % 6, cursor.fetchmany(2), lambda: until(db._worker._jobs.empty))
                seen += [] if task.cancelled() else task.result()
            assert seen + [row async for row in cursor] == [(i,) for i in range(1, 61)]

    asyncio.run(main())
