"""SQL functions in Python, and the node's versions of Django's."""

import contextlib
import datetime
import math
import random
import sqlite3

import pytest
from django.db.backends.sqlite3._functions import register
from support import one

import ferrolite


class Longest:
    def __init__(self):
        self.text = ""

    def step(self, *parts):
        self.text = max(self.text, "".join(parts), key=len)

    def finalize(self):
        return self.text


def test_a_nodes_functions_serve_remote_clients_views_and_triggers(tmp_path):
    functions = [
        ferrolite.Function("md5", 1, str.title, deterministic=True),
        ferrolite.Aggregate("longest", -1, Longest),
    ]
    with (
        ferrolite.Node(1, "127.0.0.1:0", tmp_path, functions=functions) as node,
        contextlib.closing(ferrolite.connect(f"ferrolite://{node.address}")) as db,
    ):
        db.executescript("""
            CREATE TABLE t(a, b);
            CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET b = md5(a); END;
            CREATE VIEW v AS SELECT longest(a, '-', b) FROM t;
            INSERT INTO t(a) VALUES ('ab'), ('abc');
        """)
        assert one(db, "SELECT * FROM v") == "abc-Abc"
        with pytest.raises(ferrolite.OperationalError, match=r"md5\(\).*TypeError"):
            db.execute("SELECT md5(1)")


def test_each_connection_has_its_own_functions(node):
    dbs = [node.connect("app", isolation_level=None) for _ in range(3)]
    dbs[0].executescript("CREATE TABLE t(a); CREATE VIEW v AS SELECT me()")
    for number in (0, 1):
        dbs[number].create_function("me", 0, lambda number=number: number, deterministic=True)
    # Repeated statements would otherwise move to sessions that clients share.
    for _ in range(30):
        for number in (0, 1):
            dbs[number].execute("INSERT INTO t VALUES (me())")
            assert (one(dbs[number], "SELECT me()"), one(dbs[number], "SELECT * FROM v")) == (number, number)
    assert one(dbs[2], "SELECT sum(a) FROM t") == 30
    dbs[0].create_function("me", 0, lambda: "new")
    dbs[1].create_function("me", 0, None)
    assert one(dbs[0], "SELECT me()") == "new"
    for db in dbs[1:]:
        with pytest.raises(ferrolite.OperationalError, match="no such function"):
            db.execute("SELECT me()")
    for db in dbs:
        db.close()


@pytest.mark.parametrize("name", ["longest", "variance"])
def test_a_connections_aggregate_is_correct_or_refused(db, name):
    reference = sqlite3.connect(":memory:")
    for connection in (db, reference):
        connection.create_aggregate(name, -1, Longest)
        connection.executescript(f"""
            CREATE TABLE t(k, a); INSERT INTO t VALUES (1, 'a'), (1, 'bb'), (2, 'ccc');
            CREATE VIEW v AS SELECT {name}(a) FROM t;
            CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT {name}(a) FROM t; END
        """)
    for sql in [
        f"SELECT k, {name}(a, a || '!') FROM t GROUP BY k HAVING {name}(a) > 'a' ORDER BY {name}(a) DESC",
        f"SELECT (SELECT {name}(a) FROM t u WHERE u.k = t.k), {name}(a) FILTER (WHERE k = 1) FROM t GROUP BY k",
        "SELECT * FROM v, t",
        f"WITH c AS (SELECT {name}(a) FROM t WHERE 0) SELECT * FROM c",
    ]:
        ours, theirs = db.execute(sql), reference.execute(sql)
        assert (ours.description, ours.fetchall()) == (theirs.description, theirs.fetchall())
    for sql in ["DELETE FROM t", f"SELECT {name}(DISTINCT a) FROM t", f"SELECT {name}(a) OVER () FROM t"]:
        with pytest.raises(ferrolite.OperationalError):
            db.execute(sql)
    reference.close()


@pytest.mark.parametrize("check_same_thread", [True, False])
def test_a_function_that_uses_its_own_connection_fails(check_same_thread):
    with contextlib.closing(ferrolite.connect(":memory:", check_same_thread=check_same_thread)) as db:
        db.create_function("nested", 0, lambda: one(db, "SELECT 1"))
        with pytest.raises(ferrolite.OperationalError) as raised:
            db.execute("SELECT nested()")
        assert isinstance(raised.value.__cause__, ferrolite.ProgrammingError)


def django_calls(generator):
    def moment():
        # Many are near a change of the year or of daylight saving time.
        base = generator.choice(
            [(2021, 1, 1), (2024, 3, 10), (2024, 3, 31), (2024, 11, 3), (1899, 12, 31), (2100, 3, 1)]
        )
        seconds = generator.randrange(-3 * 86400, 3 * 86400) * generator.choice([1, 1, 100])
        return datetime.datetime(*base) + datetime.timedelta(0, seconds, generator.choice([0, 5000, 999_999]))

    def zones():
        stored = generator.choice(["UTC", "UTC", "Europe/Berlin"])
        offsets = ["UTC+05:30", "UTC-05:17", "+03:00", "-10"] if stored == "UTC" else []
        wanted = generator.choice(
            ["America/New_York", "Australia/Lord_Howe", "America/Port-au-Prince", stored, *offsets]
        )
        return generator.choice([(wanted, stored), (None, None)])

    def duration():
        return generator.randrange(-(10**12), 10**12) // generator.choice([1, 1000]) * generator.choice([1, 10**3])

    periods, times = ["year", "quarter", "month", "week", "day"], ["hour", "minute", "second"]
    fields = [*periods, *times, "week_day", "iso_week_day", "iso_year"]
    pick = generator.choice
    yield "django_datetime_extract", pick(fields), moment(), *zones()
    yield "django_date_extract", pick(periods), pick([moment().date(), None, "", "text"])
    yield "django_time_extract", pick(times), moment().time()
    yield "django_datetime_trunc", pick(periods + times), moment(), *zones()
    yield "django_date_trunc", pick(periods), moment(), *zones()
    yield "django_time_trunc", pick(times), *pick([(moment(), *zones()), (moment().time(), None, None)])
    yield pick(["django_datetime_cast_date", "django_datetime_cast_time"]), moment(), *zones()
    yield "django_time_diff", moment().time(), pick([moment().time(), None])
    yield "django_timestamp_diff", *pick([(moment(), moment()), (moment().date(), moment().date())])
    yield "django_format_dtdelta", pick("+-"), pick([moment(), moment().date(), duration(), 0.5]), duration()
    yield "django_format_dtdelta", *pick([("+", duration(), moment()), ("-", moment(), moment())])
    yield "django_format_dtdelta", pick("*/"), duration(), pick([3, 0.25])
    yield pick(["md5", "sha1", "sha224", "sha256", "sha384", "sha512", "reverse"]), pick(["", "Straße", None])
    yield "bitxor", duration(), pick([duration(), None])
    yield "cot", generator.uniform(-4, 4)


def test_the_nodes_functions_agree_with_djangos(db):
    generator = random.Random(1)
    with contextlib.closing(sqlite3.connect(":memory:")) as reference:
        register(reference)
        for _ in range(200):
            for name, *arguments in django_calls(generator):
                sql = f"SELECT {name}({', '.join('?' * len(arguments))})"
                values = [str(it) if isinstance(it, (datetime.date, datetime.time)) else it for it in arguments]
                assert one(db, sql, values) == one(reference, sql, values), (name, values)
        for name in ("stddev_pop", "stddev_samp", "var_pop", "var_samp"):
            values = [1e9 + generator.random() * 1000 for _ in range(100)]
            sql = f"SELECT {name}(column1) FROM (VALUES {', '.join(['(?)'] * 100)})"
            assert math.isclose(one(db, sql, values), one(reference, sql, values), rel_tol=1e-8)
