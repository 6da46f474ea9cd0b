"""Checks of a server through SQLAlchemy and Alembic, unmodified from PyPI, with the dialect that dqlite has there.

    orm.py SERVERS

What an application does that leaves its SQL to them: it makes its tables, works with objects, reads through views, and
changes its tables in migrations, for which Alembic makes each table anew. Prints as checks.py does.
"""

import datetime
import sys

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.ddl.sqlite import SQLiteImpl
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import orm

SERVERS = sys.argv[1].split(",")
CHECKS = []


class DqliteImpl(SQLiteImpl):
    """Alembic wants to be told that this dialect is SQLite's."""

    __dialect__ = "dqlite"


class Base(orm.DeclarativeBase):
    metadata = sa.MetaData(naming_convention={
        "uq": "uq_%(table_name)s_%(column_0_name)s",
        "ck": "ck_%(table_name)s_%(constraint_name)s",
        "fk": "fk_%(table_name)s_%(column_0_name)s",
        "ix": "ix_%(table_name)s_%(column_0_name)s",
    })


class Author(Base):
    __tablename__ = "Author"
    id = sa.Column(sa.Integer, primary_key=True)
    name = sa.Column(sa.String(80), nullable=False, unique=True)
    joined = sa.Column(sa.DateTime, nullable=False)
    active = sa.Column(sa.Boolean(name="truth", create_constraint=True), nullable=False, default=True)
    books = orm.relationship("Book", back_populates="author", cascade="all, delete-orphan", passive_deletes=True)


class Book(Base):
    __tablename__ = "book"
    id = sa.Column(sa.Integer, primary_key=True)
    author_id = sa.Column(sa.ForeignKey("Author.id", ondelete="CASCADE"), nullable=False, index=True)
    title = sa.Column(sa.Text, nullable=False)
    price = sa.Column(sa.Float, sa.CheckConstraint("price >= 0", name="price"))
    out = sa.Column(sa.Date)
    author = orm.relationship("Author", back_populates="books")


def check(name):
    def register(body):
        CHECKS.append((name, body))
        return body

    return register


def same(got, wanted):
    assert got == wanted, f"{got!r:.300}, wanted {wanted!r:.300}"


def engine(database):
    last = None
    for server in SERVERS:
        made = sa.create_engine(f"dqlite://{server}/orm_{database}")
        try:
            with made.connect():
                return made
        except sa.exc.DBAPIError as error:
            last = error
    raise last


def filled(database):
    made = engine(database)
    Base.metadata.create_all(made)
    with orm.Session(made) as session:
        for number, name in enumerate(["Ann", "Bo", "Cy"], 1):
            author = Author(name=name, joined=datetime.datetime(2026, number, 1, 12, 30), active=number != 2)
            author.books = [Book(title=f"{name} {nth}", price=nth * 1.5, out=datetime.date(2026, 5, nth)) for nth in range(1, number + 2)]
            session.add(author)
        session.commit()
    return made


@check("tables are made, found and described")
def _():
    made = filled("tables")
    found = sa.inspect(made)
    same(sorted(found.get_table_names()), ["Author", "book"])
    columns = {column["name"]: str(column["type"]) for column in found.get_columns("Author")}
    same(columns, {"id": "INTEGER", "name": "VARCHAR(80)", "joined": "DATETIME", "active": "BOOLEAN"})
    same([(key["referred_table"], key["options"]) for key in found.get_foreign_keys("book")], [("Author", {"ondelete": "CASCADE"})])
    same([index["name"] for index in found.get_indexes("book")], ["ix_book_author_id"])
    same(found.get_unique_constraints("Author")[0]["name"], "uq_Author_name")
    Base.metadata.create_all(made)


@check("objects, relations and pages of them")
def _():
    with orm.Session(filled("objects")) as session:
        page = sa.select(Author).options(orm.joinedload(Author.books)).order_by(Author.name.desc()).limit(2)
        same([(author.name, len(author.books)) for author in session.scalars(page).unique()], [("Cy", 4), ("Bo", 3)])
        author = session.scalars(sa.select(Author).where(Author.books.any(Book.price > 5))).one()
        same((author.name, author.joined, author.active), ("Cy", datetime.datetime(2026, 3, 1, 12, 30), True))
        author.books.pop()
        session.delete(session.scalars(sa.select(Author).filter_by(name="Ann")).one())
        session.commit()
        per_author = sa.select(Author.name, sa.func.count(Book.id), sa.func.max(Book.out)).join(Book).group_by(Author.id).order_by(Author.name)
        same(session.execute(per_author).all(), [("Bo", 3, datetime.date(2026, 5, 3)), ("Cy", 3, datetime.date(2026, 5, 3))])


@check("a failed flush leaves the session usable")
def _():
    with orm.Session(filled("flush")) as session:
        session.add(Author(name="Ann", joined=datetime.datetime(2026, 1, 1)))
        try:
            session.commit()
        except sa.exc.IntegrityError:
            session.rollback()
        else:
            raise AssertionError("two authors have one name")
        with session.begin_nested():
            session.add(Author(name="Di", joined=datetime.datetime(2026, 1, 1)))
        session.commit()
        same(session.scalar(sa.select(sa.func.count()).select_from(Author)), 4)


@check("times and truth values come through views")
def _():
    made = filled("views")
    with made.begin() as connection:
        connection.execute(sa.text('CREATE VIEW shelf AS SELECT b.title, b.out, a.joined, a.active FROM book b JOIN "Author" a ON a.id = b.author_id'))
        connection.execute(sa.text("CREATE VIEW new_shelf AS SELECT * FROM shelf WHERE active"))
    shelf = sa.Table("new_shelf", sa.MetaData(), autoload_with=made)
    same({column.name: str(column.type) for column in shelf.c}, {"title": "TEXT", "out": "DATE", "joined": "DATETIME", "active": "BOOLEAN"})
    with made.connect() as connection:
        row = connection.execute(sa.select(shelf).order_by(shelf.c.title).limit(1)).one()
        same(tuple(row), ("Ann 1", datetime.date(2026, 5, 1), datetime.datetime(2026, 1, 1, 12, 30), True))


@check("Alembic makes tables anew with what they hold")
def _():
    made = filled("migrations")
    # As in SQLite with foreign keys on, dropping "Author" would delete the books. The PRAGMA must precede the transaction.
    with made.connect() as connection:
        connection.connection.cursor().execute("PRAGMA foreign_keys = OFF")
    with made.begin() as connection:
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("book", naming_convention=Base.metadata.naming_convention) as batch:
            batch.add_column(sa.Column("pages", sa.Integer, server_default="0", nullable=False))
            batch.alter_column("title", new_column_name="name", existing_type=sa.Text, nullable=False)
            batch.alter_column("price", type_=sa.Numeric(8, 2), existing_type=sa.Float)
            batch.drop_column("out")
        with operations.batch_alter_table("Author") as batch:
            batch.drop_constraint("uq_Author_name", type_="unique")
            batch.create_index("ix_Author_name", ["name"])
    found = sa.inspect(made)
    same(sorted(column["name"] for column in found.get_columns("book")), ["author_id", "id", "name", "pages", "price"])
    same(found.get_unique_constraints("Author"), [])
    with made.connect() as connection:
        same(connection.exec_driver_sql("SELECT count(*), min(name), sum(pages) FROM book").one(), (9, "Ann 1", 0))
        same(connection.exec_driver_sql("PRAGMA foreign_key_check").all(), [])
        same(connection.exec_driver_sql("PRAGMA integrity_check").scalar(), "ok")


@check("Alembic finds no difference where there is none")
def _():
    made = filled("difference")
    with made.connect() as connection:
        same(compare_metadata(MigrationContext.configure(connection), Base.metadata), [])


for name, body in CHECKS:
    try:
        body()
        print(f"ok - ORM: {name}", flush=True)
    except Exception as error:  # noqa: BLE001  # whatever it is, the next check goes on
        print(f"not ok - ORM: {name}: {' '.join(str(error).split())[:400]}", flush=True)
print("end")
