"""Respells the statements of one client, and runs each of their conditions in queries and in writes."""

import functools
import itertools
import random
import re
import sqlite3
from collections.abc import Iterator

import spellings
import stock
from spellings import Text

QUERY = re.compile(r"CREATE (TEMP )?VIEW (\S+?)(\(.*?\))? AS (.*)")


def with_outer_rows(condition: str, sources: list[str]) -> Iterator[str]:
    """Yields a WHERE clause, and then forms in which some of `sources` supply the rows of the enclosing queries that it may name."""
    qualifiers = set(re.findall(r"(\w+)\W?\.", condition.lower()))
    named = [it for it in sources if it not in condition and qualifiers & set(re.findall(r"\w+", it.lower()))]
    for chosen in itertools.chain.from_iterable(itertools.combinations(named or sources, count) for count in range(4)):
        yield functools.reduce(lambda inner, source: f"WHERE EXISTS (SELECT 1 FROM {source} {inner})", chosen, condition)


class Respeller:
    """Follows the schema in an empty database of SQLite, so that it can discard the spellings that do not compile."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.schema = stock.Connection()
        self.original: dict = {}

    def run(self, statements: list[dict]) -> Iterator[dict]:
        for self.original in statements:
            for statement in self.respell():
                if statement["kind"] in ("Schema", "Control"):
                    try:
                        self.schema.execute(statement["sql"], statement["params"])
                    except sqlite3.Error:
                        pass
                yield statement
        self.schema.close()

    def compiles(self, sql: str) -> bool:
        view = QUERY.match(sql)
        try:
            self.schema.columns(view[4] if view else sql)
        except sqlite3.Error:
            return False
        return True

    def statement(self, sql: str, kind: str, *productions: str, ordered: bool = False) -> dict:
        """A statement that uses some of the original's parameters, by number."""
        params = []

        def unnumber(token: re.Match) -> str:
            if token[0][0] != "?":
                return token[0]
            params.append(self.original["params"][int(token[0][1:]) - 1])
            return "?"

        sql = spellings.TOKEN.sub(unnumber, sql) if "?" in sql else sql
        listed = f"[{', '.join(productions)}]" if productions else self.original["productions"]
        return self.original | {"sql": sql, "params": params, "kind": kind, "ordered": ordered, "productions": listed}

    def respell(self) -> Iterator[dict]:
        kind, sql = self.original["kind"], self.original["sql"]
        is_check = re.search(r"Changes|Contents|SelectSchema|IntegrityCheck", self.original["productions"])
        if is_check or kind == "Control" or kind == "Schema" and not re.match(r"CREATE \w* ?(VIEW|INDEX|TRIGGER)", sql):
            yield self.original
            return
        numbers = iter(range(1, len(self.original["params"]) + 1))
        sql = re.sub(r"\?", lambda _: f"?{next(numbers)}", sql)
        for spelling, probability in spellings.SPELLINGS:
            # SQLite does not resolve the names of a trigger until it fires.
            is_unchecked = " TRIGGER " in sql and spelling in (spellings.rowids, spellings.no_column_aliases, spellings.no_table_aliases)
            if self.rng.random() < probability and not is_unchecked and (other := spelling(Text(sql), self.rng)) != sql and self.compiles(other):
                sql = other
        if kind == "Schema":
            yield self.statement(sql, kind)
            if view := QUERY.match(sql):
                yield self.statement(f"SELECT * FROM {view[2]}", "Read")
            return
        text = Text(sql)
        movable = [at for at in spellings.subqueries(text) if "?" not in text.span(at, text[at].last)] if self.rng.random() < 0.25 else []
        movable = [at for at in movable if self.compiles(text.span(at + 1, text[at].last - 1))]
        if movable:
            at = self.rng.choice(movable)
            yield self.create("VIEW", "v0", text.span(at + 1, text[at].last - 1))
            sql = spellings.with_relation(text, at, "v0", self.rng)
        yield from self.conditions(Text(sql))
        yield self.statement(sql, kind, ordered=self.original["ordered"])
        if kind == "Read":
            yield from self.as_table(sql)
        if movable:
            yield self.statement("DROP VIEW v0", "Schema", "DropView")

    def create(self, what: str, name: str, query: str) -> dict:
        has_temporary = self.schema.execute("SELECT count(*) FROM sqlite_temp_schema").fetchone()[0]
        return self.statement(f"CREATE {'TEMP ' * (what == 'VIEW' and has_temporary > 0)}{what} {name} AS {query}", "Schema")

    def as_table(self, query: str) -> Iterator[dict]:
        """Sometimes reads a query's result as a table, which has other rules for names and types."""
        choice = self.rng.randrange(25)
        if choice == 0:
            yield self.statement(f"SELECT * FROM ({query})", "Read")
        elif choice == 1:
            yield self.statement(f"WITH c0 AS ({query}) SELECT * FROM c0", "Read")
        elif choice == 2 and "?" not in query:
            yield self.create("VIEW", "v1", query)
            yield self.statement("SELECT * FROM v1", "Read")
            yield self.statement("DROP VIEW v1", "Schema", "DropView")
        elif choice == 3:
            yield self.create("TABLE", "copy", query)
            yield self.statement("SELECT name, type FROM pragma_table_info('copy')", "Read")
            yield self.statement("SELECT * FROM copy", "Read")
            yield self.statement("DROP TABLE copy", "Schema", "DropTable")
        elif choice < 7 and self.compiles(f"{query} LIMIT 1"):
            # Without an order, only the number of rows is determined.
            yield self.statement(f"SELECT count(*) FROM ({query} LIMIT {self.rng.randint(2, 9)} OFFSET {self.rng.randint(1, 3)})", "Read")

    def conditions(self, text: Text) -> Iterator[dict]:
        """Runs each WHERE clause as `SELECT *`, `SELECT column`, UPDATE and DELETE."""
        main = next((at for at in text.siblings(1, set()) if text[at].text in ("SELECT", "INSERT", "UPDATE", "DELETE")), 1)
        prefix = text.sql[: text[main].start]
        ends = {at: text.end_of(at + 1, {"WHERE", "SET"} | spellings.AFTER_WHERE) for at in text.positions() if text[at].text in ("FROM", "UPDATE")}
        sources = {at: text.span(at + 1, end) for at, end in ends.items()}
        for at, source in sources.items():
            where = text.end_of(ends[at] + 1, {"WHERE"} | spellings.AFTER_WHERE) + 1
            if text[where].text != "WHERE":
                continue
            others = [other for position, other in sources.items() if position != at]
            for condition in with_outer_rows(text.span(where, text.end_of(where, spellings.AFTER_WHERE)), others):
                if self.compiles(query := f"{prefix}SELECT * FROM {source} {condition}"):
                    yield from self.condition(prefix, source, condition, self.schema.columns(query)[0])
                    break

    def condition(self, prefix: str, source: str, condition: str, names: list[str]) -> Iterator[dict]:
        rest = f"FROM {source} {condition}"
        aliases = [f"{token.text}." for token in Text(source).tokens if spellings.ALIAS.fullmatch(token.name) and not token.parent]
        columns = [qualifier + name for name in names if spellings.COLUMN.fullmatch(name.lower()) for qualifier in ["", *aliases]]
        self.rng.shuffle(columns)
        column = next((it for it in columns if self.compiles(f"{prefix}SELECT {it} {rest}")), "1")
        yield self.statement(f"{prefix}SELECT * {rest}", "Read")
        yield self.statement(f"{prefix}SELECT {column} {rest}", "Read")
        if self.schema.in_transaction:
            return
        table, *alias = source.replace(" AS ", " ").split(" ")
        target = " AS ".join([table, *alias])
        plain = [name for name in names if re.fullmatch(r"[is]\d+", name)]
        updates = (f"{prefix}UPDATE {target} SET {name} = 6 {condition}" for name in plain if len(alias) < 2)
        if update := next(filter(self.compiles, updates), None):
            delete = f"{prefix}DELETE FROM {target} {condition}"
        else:
            # A join or a subquery cannot be written to, so it chooses the rows of another table.
            table, chosen = "digit", f"WHERE id IN (SELECT {column} {rest})"
            update, delete = f"{prefix}UPDATE digit SET id = id + 10 {chosen}", f"{prefix}DELETE FROM digit {chosen}"
        for write in (update, delete):
            check = (f"SELECT * FROM {table}", "Read", "Contents")
            for parts in [("BEGIN", "Control", "Transaction"), (write, "Write"), check, ("ROLLBACK", "Control", "Rollback")]:
                yield self.statement(*parts) | {"is_rolled_back": True}
