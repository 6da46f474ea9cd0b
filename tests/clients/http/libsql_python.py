"""Checks of a server through libSQL's client for Python, and SQLAlchemy on it, unmodified from PyPI.

    libsql_python.py SERVERS

Prints as checks.py does. With HTTP_TOKEN it speaks TLS, and shows that token.
"""

import os
import sys
import urllib.request

import libsql
import sqlalchemy as sa
from sqlalchemy import orm

SERVERS = sys.argv[1].split(",")
TOKEN = os.environ.get("HTTP_TOKEN", "")
SCHEME = "https" if TOKEN else "http"


def connect(server):
    return libsql.connect(f"{SCHEME}://{server}/py/", auth_token=TOKEN)


def statements_and_transactions():
    connection = connect(SERVERS[1])
    connection.execute("CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT)")
    connection.commit()
    cursor = connection.execute("INSERT INTO t(b) VALUES (?), (?)", ("one", "zwei"))
    assert cursor.lastrowid == 2, cursor.lastrowid
    other = connect(SERVERS[0])
    assert other.execute("SELECT count(*) FROM t").fetchall() == [(0,)]
    connection.commit()
    assert other.execute("SELECT * FROM t ORDER BY a").fetchall() == [(1, "one"), (2, "zwei")]
    connection.execute("DELETE FROM t")
    connection.rollback()
    assert other.execute("SELECT count(*) FROM t").fetchone() == (2,)


def a_failed_commit():
    connection, other = connect(SERVERS[1]), connect(SERVERS[0])
    connection.execute("CREATE TABLE child(parent REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
    connection.commit()
    connection.execute("INSERT INTO child VALUES (7)")
    calls = [connection.commit, lambda: connection.execute("INSERT INTO child VALUES (1)"), connection.commit]
    for call, expected in zip(calls, ["FOREIGN KEY", "STREAM_EXPIRED", "STREAM_EXPIRED"], strict=True):
        try:
            call()
        except ValueError as error:
            assert expected in str(error), error
        else:
            raise AssertionError(f"no {expected} error")
    connection.rollback()
    connection.execute("INSERT INTO child VALUES (2)")
    assert other.execute("SELECT * FROM child").fetchall() == []
    connection.commit()
    assert other.execute("SELECT * FROM child").fetchall() == [(2,)]


def a_large_result():
    connection = connect(SERVERS[2])
    rows = connection.execute(
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 20000) SELECT x, 'row ' || x FROM n"
    ).fetchall()
    assert len(rows) == 20000 and rows[-1] == (20000, "row 20000")


def another_leader():
    """A connection outlives the leader that it began with; only what was not committed is lost."""
    reader, writer = connect(SERVERS[0]), connect(SERVERS[1])
    count = "SELECT count(*) FROM t"
    assert reader.execute(count).fetchone() == (2,)
    writer.execute("DELETE FROM t")
    if not TOKEN:
        urllib.request.urlopen(f"http://{SERVERS[2]}/leader?wait", data=b"").close()
        try:
            writer.commit()
        except ValueError as error:
            assert "STREAM_EXPIRED" in str(error), error
        else:
            raise AssertionError("a transaction was committed that its leader had begun")
    writer.rollback()
    assert reader.execute(count).fetchone() == (2,)
    writer.execute("INSERT INTO t(b) VALUES ('drei')")
    writer.commit()
    assert reader.execute(count).fetchone() == (3,)


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name: orm.Mapped[str] = orm.mapped_column(unique=True)
    books: orm.Mapped[list["Book"]] = orm.relationship(back_populates="author")


class Book(Base):
    __tablename__ = "book"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    title: orm.Mapped[str]
    author_id: orm.Mapped[int] = orm.mapped_column(sa.ForeignKey("author.id"))
    author: orm.Mapped[Author] = orm.relationship(back_populates="books")


def sqlalchemy():
    secure = "true" if TOKEN else "false"
    engine = sa.create_engine(f"sqlite+libsql://{SERVERS[1]}/alchemy/?secure={secure}", connect_args={"auth_token": TOKEN})
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add(Author(name="Ursula", books=[Book(title="The Dispossessed"), Book(title="The Word for World")]))
        session.commit()
    with orm.Session(engine) as session:
        author = session.scalars(sa.select(Author).where(Author.name == "Ursula")).one()
        assert [book.title for book in author.books] == ["The Dispossessed", "The Word for World"]
        author.name = "lost"
        session.flush()
        session.rollback()
        assert session.scalar(sa.select(Author.name)) == "Ursula"
    assert sa.inspect(engine).get_table_names() == ["author", "book"]


for check in (statements_and_transactions, a_failed_commit, another_leader, a_large_result, sqlalchemy):
    name = "libsql for python: " + check.__name__.replace("_", " ")
    try:
        check()
    except BaseException as error:  # Whatever went wrong is the check's result; the client is written in Rust, and may panic.
        print(f"not ok - {name}: {type(error).__name__} {' '.join(str(error).split())[:300]}", flush=True)
    else:
        print(f"ok - {name}", flush=True)
print("end")
