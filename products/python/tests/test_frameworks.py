"""What the suites of Django and SQLAlchemy do not cover: clusters, failover and the example."""

import asyncio
import contextlib
import http.cookiejar
import os
import re
import signal
import socket
import subprocess
import sys
import urllib.parse
import urllib.request
import uuid
from pathlib import Path

import pytest
import sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine
from support import TIMEOUT, free_addresses, python, run, started, until

import ferrolite

EXAMPLE = Path(__file__).resolve().parents[1] / "examples" / "guestbook"


def test_sqlalchemy_survives_a_failover(cluster):
    first, *others = cluster.servers.split(",")
    url = f"://{first}/app?failover_timeout={TIMEOUT}&" + "&".join(f"server={it}" for it in others)
    engine, text = sqlalchemy.create_engine(f"ferrolite{url}"), sqlalchemy.text
    with engine.begin() as connection:
        connection.execute(text("CREATE TABLE t AS SELECT 1 AS a"))
    with pytest.raises(sqlalchemy.exc.OperationalError) as raised, engine.begin() as connection:
        connection.execute(text("INSERT INTO t VALUES (2)"))
        cluster.kill_leader()
    assert isinstance(raised.value.orig, ferrolite.TransactionAbortedError)
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO t VALUES (3)"))
    engine.dispose()

    async def read():
        engine = create_async_engine(f"ferrolite+aio{url}")
        async with engine.connect() as connection:
            rows = [row.a async for row in await connection.stream(text("SELECT a FROM t"))]
        await engine.dispose()
        return rows

    assert asyncio.run(read()) == [1, 3]


@pytest.mark.parametrize("is_async", [False, True])
def test_sqlalchemy_replaces_a_connection_that_has_lost_its_temporary_objects(proxy, is_async):
    engine = create_async_engine("ferrolite+aio://").sync_engine if is_async else sqlalchemy.create_engine("ferrolite://")
    sqlalchemy.event.listen(engine, "do_connect", lambda _, __, arguments, ___: arguments.__setitem__(0, proxy.url))
    sqlalchemy.event.listen(engine, "connect", lambda it, _: it.cursor().execute("CREATE TEMP VIEW v AS SELECT 7"))

    def query(sql):
        with engine.connect() as connection:
            try:
                return connection.exec_driver_sql(sql).scalar()
            except sqlalchemy.exc.OperationalError as error:
                return "replaced" if error.connection_invalidated else "kept"

    def use():
        # The text of an error decides nothing.
        assert query('SELECT * FROM "temporary objects and attached databases are gone"') == "kept"
        proxy.disconnect()
        assert [query("SELECT * FROM v") for _ in range(2)] == ["replaced", 7]
        engine.dispose()

    asyncio.run(sqlalchemy.util.greenlet_spawn(use)) if is_async else use()


def test_sqlalchemy_on_a_node_and_in_a_directory(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for options in ({"node": node}, {}):
        engine = sqlalchemy.create_engine("ferrolite:///app", connect_args=options)
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text("CREATE TABLE t(a)"))
        assert sqlalchemy.inspect(engine).get_table_names() == ["t"]
        assert (tmp_path / "app").exists() == (not options)
        engine.dispose()


def test_django_retries_a_lost_transaction_and_resolves_a_lost_commit(proxy):
    code = """
        from django.conf import settings
        settings.configure(DATABASES={"default": {"ENGINE": "ferrolite.django", "NAME": sys.argv[1]}})
        from django.db import connection
        from ferrolite.django import OutcomeUnknownError, transact
        calls = []
        def insert():
            calls.append(connection.cursor().execute("INSERT INTO t VALUES (%s) -- 100%%", [1]))
        connection.cursor().execute("CREATE TABLE t(a)")
        for _ in sys.stdin:
            try:
                transact(insert)
            except OutcomeUnknownError:
                print("unknown", end=" ")
            print(connection.cursor().execute("SELECT count(*) FROM t").fetchone()[0], flush=True)
    """
    with started(python(code, proxy.url)) as site:
        for marker, expected in [("INSERT", "1\n"), ("COMMIT", "2\n")]:
            proxy.lose_response_to(marker)
            print(file=site.stdin, flush=True)
            assert (site.stdout.readline(), proxy.marker) == (expected, None)


def test_django_retries_conflicts_and_migrates_with_the_lock(cluster):
    code = """
        from django.conf import settings
        options = {"transaction_mode": "CONCURRENT"}
        settings.configure(DATABASES={"default": {"ENGINE": "ferrolite.django", "NAME": sys.argv[1], "OPTIONS": options}})
        from django.db import connection
        from ferrolite.django import transact
        import ferrolite
        other = ferrolite.connect(sys.argv[1], timeout=0, isolation_level=None)
        other.execute("CREATE TABLE t(a)")
        def count():
            connection.cursor().execute("INSERT INTO t SELECT count(*) FROM t RETURNING a").fetchall()
            try:
                print(other.execute("INSERT INTO t VALUES (0)").rowcount, end=" ")
            except ferrolite.OperationalError:
                print("locked", end=" ")
        transact(count)
        with connection.schema_editor():
            count()
        print(flush=True)
    """
    with started(python(code, cluster.url)) as site:
        assert site.stdout.readline().split() == ["1", "1", "1", "locked", "locked"]


class Site:
    """One process of the example under gunicorn, and a browser for it."""

    def __init__(self, stack, environment):
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
        gunicorn = [
            sys.executable,
            "-m",
            "gunicorn",
            "--threads=4",
            f"--bind=fd://{listener.fileno()}",
            "--no-control-socket",
        ]
        options = {"cwd": EXAMPLE, "env": environment, "pass_fds": [listener.fileno()], "start_new_session": True}
        self.process = stack.enter_context(started([*gunicorn, "guestbook.wsgi"], **options))
        stack.callback(self.kill)
        handlers = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()), urllib.request.ProxyHandler({})
        self.browser = urllib.request.build_opener(*handlers)

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def page(self, form=None):
        with self.browser.open(self.url, form and urllib.parse.urlencode(form).encode(), TIMEOUT) as response:
            return response.read().decode()

    def sign(self, text):
        token = re.search('name="csrfmiddlewaretoken" value="(.*?)"', self.page())[1]
        return self.page({"csrfmiddlewaretoken": token, "id": uuid.uuid4(), "text": text})


def test_the_example_keeps_serving_when_its_leader_is_killed(tmp_path):
    peers = ",".join(free_addresses(3))
    environment = os.environ | {"PEERS": peers, "DATA": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}
    with contextlib.ExitStack() as stack:
        sites = [Site(stack, environment | {"NODE": str(number)}) for number in (1, 2, 3)]
        for site in sites:
            page = site.sign("<before>")
        listing = [sys.executable, "-m", "ferrolite", "cluster", "list", f"--servers={peers}"]
        until(lambda: run(listing).count("voter") == 3)
        sites.pop(int(re.search(r"leader is node (\d)", sites[0].page())[1]) - 1).kill()
        for site in sites:
            page = site.sign("after")
        assert (page.count("&lt;before&gt;"), page.count("<li>after")) == (3, 2)

        def manage(*arguments):
            command = [sys.executable, EXAMPLE / "manage.py", *arguments]
            return subprocess.check_output(command, env=environment, text=True, timeout=TIMEOUT)

        assert manage("dbshell", "--", "SELECT count(*) FROM guestbook_entry") == "5\n"
        assert "No changes" in manage("makemigrations", "--check")
