"""Random writes that combine upserts, conflict clauses, triggers, foreign keys, schema changes and transactions.

Each statement first runs on SQLite. Most of those that fail there are discarded, because they would test little.
"""

import dataclasses
from collections.abc import Collection, Sequence
from typing import Any

import apsw
from write_schemas import RESOLUTIONS, Column, Schemas, Table

# The instructions after which a statement is taken for a runaway recursion of triggers, which ends its seed.
RUNAWAY = 20_000
# A table with more rows is emptied, because all rows are compared after each statement.
MOST_ROWS = 14
# The most commands of triggers that write to a table other than the log. The time to compile a write grows exponentially with them.
MOST_NESTED_WRITES = 4
# A counter of 0 means the same as none. SQLite adds it as soon as it runs a statement with a trigger that could insert.
SEQUENCES = "SELECT * FROM sqlite_sequence WHERE seq <> 0"


class Writes(Schemas):
    """The statements of one seed. Each lists in `tables` the queries that read the whole database after it."""

    def __init__(self, seed: int, without: Collection[str]) -> None:
        super().__init__(seed, without)
        self.seed = seed
        self.model = apsw.Connection(":memory:", statementcachesize=8)
        self.model.execute("PRAGMA foreign_keys = ON")
        self.statements: list[dict[str, Any]] = []
        self.writes = self.nested_writes = 0
        self.views: list[Table] = []
        self.queries: list[str] = []
        self.has_ended = False

    def ask(self, sql: str) -> list[Any]:
        try:
            return self.model.execute(sql).fetchall()
        except apsw.Error:
            return []

    def emit(self, sql: str, kind: str = "Write") -> bool:
        """Adds a statement, unless it is discarded. Returns whether SQLite has run it without an error."""
        before, error = (self.model.in_transaction, self.model.serialize("main")), None
        self.model.set_progress_handler(lambda: True, RUNAWAY)
        try:
            self.model.execute(sql, can_cache=False).fetchall()
        except apsw.Error as raised:
            error = raised
        self.model.set_progress_handler(None)
        self.has_ended |= isinstance(error, apsw.InterruptError) or "too many levels" in str(error)
        has_closed = before[0] and not self.model.in_transaction
        is_violation = isinstance(error, apsw.ConstraintError | apsw.MismatchError)
        is_idle = error and before == (self.model.in_transaction, self.model.serialize("main"))
        if self.has_ended or is_idle and not (is_violation and (kind != "Write" or "FAIL" in sql or self.chance(0.3))):
            return False
        if kind != "Write" or has_closed:
            self.read_schema()
        self.writes += kind == "Write"
        statement = {"sql": sql, "params": [], "kind": kind, "ordered": False, "grammar": "writes", "seed": self.seed, "productions": "[]"}
        self.statements.append(statement | {"tables": self.queries, "is_committed": not self.model.in_transaction})
        return not error

    def read_schema(self) -> None:
        listed = self.ask("SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table' AND name <> 'sqlite_schema' ORDER BY 1")
        self.queries = [SEQUENCES if name == "sqlite_sequence" else f'SELECT {"" if is_keyed else "_rowid_, "}* FROM "{name}"' for name, is_keyed in listed]
        for table in self.tables:
            # ROLLBACK and DROP TABLE take added columns away.
            if count := len(self.ask(f'PRAGMA table_xinfo("{table.name}")')):
                del table.columns[count:]

    def subquery(self, scope: Sequence[str], result: str) -> str:
        inner = self.scope(table := self.pick(self.tables), "s")
        where = f" WHERE {self.pick(inner)} {self.pick(('=', '=', '<', '<>'))} {self.pick(scope)}" if scope and self.chance(0.6) else ""
        return f"(SELECT {result.format(self.pick(inner))} FROM {self.spell(table.name)} AS s{where})"

    def value(self, scope: Sequence[str]) -> str:
        if self.chance(0.1, "subqueries"):
            return self.subquery(scope, self.pick(("count(*)", "max({} + 0) % 7", "count({})")))
        if not scope or self.chance(0.3):
            return self.literal()
        return self.pick(scope) if self.chance(0.55) else self.computed(scope)

    def condition(self, scope: Sequence[str]) -> str:
        if self.chance(0.15, "subqueries"):
            negation = "NOT " * self.chance(0.3)
            return f"{negation}EXISTS {self.subquery(scope, '1')}" if self.chance(0.5) else f"{self.pick(scope)} {negation}IN {self.subquery([], '{}')}"
        if self.chance(0.15):
            return f"({self.comparison(scope)} {self.pick(('AND', 'OR', 'OR'))} {self.comparison(scope)})"
        return self.comparison(scope)

    def where(self, table: Table, outer: Sequence[str], share: float) -> str:
        if not self.chance(share):
            return ""
        if outer and self.chance(0.6):
            return f" WHERE {self.pick(self.scope(table))} = {self.pick(outer)}"
        return f" WHERE {self.condition(self.scope(table))}"

    def resolution(self) -> str:
        return f" OR {self.pick(RESOLUTIONS)}" if self.chance(0.4, "statement-clauses") else ""

    def assignments(self, table: Table, scope: Sequence[str]) -> str:
        columns = self.some(table.stored(), 2)
        if len(columns) == 2 and self.chance(0.1):
            return f"({self.list_of(columns)}) = ({self.value(scope)}, {self.value(scope)})"
        if table.has_rowid and self.chance(0.03):
            return f"_rowid_ = {self.value(scope)}"
        return ", ".join(f"{self.spell(column.name)} = {self.value(scope)}" for column in columns)

    def row(self, table: Table, columns: Sequence[Column], outer: Sequence[str]) -> str:
        values = {column: self.value(outer) if outer or self.chance(0.2) else self.literal() for column in columns}
        for child, parent, key in table.parents:
            if not outer and self.chance(0.8):
                quoted = ", ".join(f'quote("{column.name}")' for column in key)
                keys = self.ask(f'SELECT {quoted} FROM "{parent.name}"')
                values.update(zip(child, self.pick(keys) if keys else ["NULL"] * len(child), strict=True))
        return f"({', '.join(values[column] for column in columns)})"

    def upsert(self, table: Table, name: str, outer: Sequence[str]) -> str:
        targets = [f"({self.list_of(key)})" for key in table.keys] + table.targets
        chosen = self.some(targets, 3 if self.chance(0.3) else 1) if targets and self.chance(0.85) else []
        sql = ""
        for target in chosen + [""] * (not chosen or self.chance(0.15)):
            sql += f" ON CONFLICT {target}".rstrip()
            if self.chance(0.2):
                sql += " DO NOTHING"
                continue
            proposed = [column for column in table.columns if not column.is_rowid or "excluded-rowid" in self.features]
            excluded = [f"excluded.{self.spell(column.name)}" for column in proposed]
            excluded += ["excluded._rowid_"] * (table.has_rowid and self.chance(0.1, "excluded-rowid"))
            scope = [*excluded, *excluded, *self.scope(table, name if self.chance(0.5) else ""), *outer]
            every = ", ".join(f"{self.spell(column.name)} = excluded.{self.spell(column.name)}" for column in proposed if not column.is_generated)
            sql += f" DO UPDATE SET {every if self.chance(0.15) else self.assignments(table, scope)}"
            if self.chance(0.25):
                sql += f" WHERE {self.condition(scope)}"
        return sql

    def insert(self, table: Table, outer: Sequence[str]) -> str:
        verb = "REPLACE" if self.chance(0.08, "statement-clauses") else f"INSERT{self.resolution()}"
        name = self.spell(table.name)
        sql = f"{verb} INTO {name}"
        if not outer and self.chance(0.04):
            return f"{sql} DEFAULT VALUES"
        if not outer and self.chance(0.08):
            sql, name = f"{sql} AS own", "own"
        columns = table.stored()
        if self.chance(0.5):
            columns = self.some(columns, len(columns))
            sql += f"({self.list_of(columns)})"
        if self.chance(0.2):
            source = self.pick(self.tables)
            scope = self.scope(source, "r")
            # The order is total, so that it does not depend on the plan.
            order = ["r._rowid_"] if source.has_rowid else [f"r.{self.spell(column.name)}" for column in source.keys[0]]
            sql += f" SELECT {', '.join(self.value([*scope, *outer]) for _ in columns)} FROM {self.spell(source.name)} AS r"
            sql += f" WHERE {self.condition(scope) if self.chance(0.4) else 'true'} ORDER BY {', '.join(order)}{' DESC' * self.chance(0.3)} LIMIT {2 if outer else 4}"
        else:
            sql += " VALUES " + ", ".join(self.row(table, columns, outer) for _ in range(self.pick((1, 1, 1, 2) if outer else (1, 1, 2, 2, 3))))
        return sql + (self.upsert(table, name, outer) if not table.is_view and self.chance(0.5, "upserts") else "")

    def update(self, table: Table, outer: Sequence[str]) -> str:
        name = self.spell(table.name)
        if self.chance(0.08, "subqueries") and not table.is_view:
            source, own = self.pick(self.tables), self.scope(table, name)
            # Each row has at most one partner.
            grouped = f"(SELECT {self.pick(self.scope(source))} % 7 AS k, count(*) AS n FROM {self.spell(source.name)} GROUP BY 1) AS f"
            return f"UPDATE{self.resolution()} {name} SET {self.assignments(table, [*own, 'f.k', 'f.n', *outer])} FROM {grouped} WHERE f.k = {self.pick(own)}"
        return f"UPDATE{self.resolution()} {name} SET {self.assignments(table, [*self.scope(table), *outer])}{self.where(table, outer, 0.75)}"

    def write(self, table: Table, outer: Sequence[str] = ()) -> str:
        """A write of a client, or of a trigger whose rows are `outer`."""
        if self.chance(0.55):
            return self.insert(table, outer)
        return self.update(table, outer) if self.chance(0.7) else f"DELETE FROM {self.spell(table.name)}{self.where(table, outer, 0.92)}"

    def returning(self, table: Table) -> str:
        if not self.chance(0.3, "returning"):
            return ""
        scope = self.scope(table, self.spell(table.name) if self.chance(0.5) else "")
        # Without `quote()`, SQLite returns a whole REAL that has passed through a function as an INTEGER.
        return " RETURNING " + ("*" if self.chance(0.4) else f"{self.pick(scope)}, quote({self.value(scope)})")

    def trigger(self, table: Table, event: str) -> str:
        name = self.new_name("g")
        rows = [row for row, absent in (("NEW", "DELETE"), ("OLD", "INSERT")) if event != absent]
        scope = [reference for row in rows for reference in self.scope(table, row)]
        time = "INSTEAD OF" if table.is_view else self.pick(("BEFORE", "AFTER", "AFTER"))
        commands = []
        for _ in range(self.pick((1, 1, 2))):
            if self.chance(0.4) or self.nested_writes == MOST_NESTED_WRITES:
                commands.append(f"INSERT INTO log VALUES ('{name}', {self.pick(scope)}, {self.value(scope)})")
            elif self.chance(0.2):
                action = self.pick(("IGNORE", "IGNORE", "ABORT, 'raised'", "FAIL, 'raised'", "ROLLBACK, 'raised'"))
                commands.append(f"SELECT RAISE({action}) WHERE {self.pick(scope)} = {self.literal()}")
            else:
                # SQLite leaves the result undefined if a BEFORE trigger changes the row that is about to be updated or deleted.
                others = [other for other in self.tables if other is not table or time != "BEFORE" or event == "INSERT"]
                self.nested_writes += 1
                commands.append(self.write(self.pick(others), scope))
        if event == "UPDATE" and self.chance(0.3):
            event += f" OF {self.list_of(self.some(table.stored(), 2))}"
        when = f" WHEN {self.condition(scope)}" if self.chance(0.35) else ""
        return f"CREATE TRIGGER {name} {time} {event} ON {self.spell(table.name)}{when} BEGIN {'; '.join(commands)}; END"

    def equip(self, table: Table) -> None:
        for _ in range(2):
            if self.chance(0.45, "indexes"):
                self.emit(self.index(table), "Schema")
        for event in ("INSERT", "UPDATE", "DELETE", self.pick(("INSERT", "UPDATE"))):
            if self.chance(0.3, "triggers"):
                self.emit(self.trigger(table, event), "Schema")

    def create(self) -> None:
        for _ in range(self.pick((2, 2, 3))):
            self.tables.append(self.new_table())
        for table in self.tables:
            self.define(table)
            self.emit(table.definition, "Schema")
        if self.features & {"triggers", "views"}:
            self.emit("CREATE TABLE log(source, x, y)", "Schema")
        for table in self.tables:
            self.equip(table)
        if "views" in self.features:
            table = self.pick(self.tables)
            view = Table(self.new_name("v"), [dataclasses.replace(column, is_generated=False) for column in table.columns], has_rowid=False, is_view=True)
            self.views.append(view)
            self.emit(f"CREATE VIEW {view.name} AS SELECT {self.list_of(table.columns)} FROM {self.spell(table.name)}", "Schema")
            for event in ("INSERT", "UPDATE", "DELETE"):
                self.emit(self.trigger(view, event), "Schema")
        if "recursive-triggers" in self.features:
            self.emit("PRAGMA recursive_triggers = ON", "Control")

    def change_schema(self) -> None:
        table = self.pick(self.tables)
        if self.chance(0.55):
            column = dataclasses.replace(self.new_column(table), is_generated=self.chance(0.25, "generated"))
            table.columns.append(column)
            definition = self.column_definition(table, column)
            if not column.is_generated and self.chance(0.2, "foreign-keys") and (reference := self.references(table, 1)):
                definition += " " + reference[3]
            self.emit(f"ALTER TABLE {self.spell(table.name)} ADD COLUMN {definition}", "Schema")
            self.read_schema()
        elif self.chance(0.55):
            self.emit(self.index(table), "Schema")
        elif self.emit(f"DROP TABLE {self.spell(table.name)}", "Schema"):
            table.targets.clear()
            self.emit(table.definition, "Schema")
            self.equip(table)

    def control(self) -> None:
        if not self.model.in_transaction:
            self.emit(self.pick(("BEGIN", "BEGIN", "SAVEPOINT a")), "Control")
            if self.chance(0.2, "deferred"):
                self.emit("PRAGMA defer_foreign_keys = ON", "Control")
            return
        sql = self.pick(("COMMIT", "COMMIT", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT a", "SAVEPOINT b", "RELEASE a", "ROLLBACK TO a", "ROLLBACK TO b"))
        if not self.emit(sql, "Control") and sql == "COMMIT" and self.chance(0.7):
            self.emit("ROLLBACK", "Control")

    def step(self) -> None:
        if self.chance(0.2 if self.model.in_transaction else 0.08, "transactions"):
            self.control()
        elif self.chance(0.04, "schema-changes"):
            self.change_schema()
        else:
            table = self.pick(self.tables + self.views)
            rows = len(self.ask(f'SELECT 1 FROM "{table.name}"'))
            if rows > MOST_ROWS:
                self.emit(f"DELETE FROM {self.spell(table.name)}")
            else:
                self.emit((self.insert(table, ()) if rows < 2 else self.write(table)) + self.returning(table))
            if len(self.ask("SELECT 1 FROM log")) > MOST_ROWS:
                self.emit("DELETE FROM log", "Cleanup")

    def run(self, writes: int) -> list[dict[str, Any]]:
        """Returns the statements, of which at most `writes` are an INSERT, UPDATE or DELETE."""
        self.create()
        for _ in range(3 * writes):
            if self.writes < writes and not self.has_ended:
                self.step()
        if self.model.in_transaction and not self.emit("COMMIT", "Control"):
            self.emit("ROLLBACK", "Control")
        self.model.close()
        return self.statements
