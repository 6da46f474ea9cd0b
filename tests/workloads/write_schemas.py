"""Random tables, indexes and expressions for the generator of writes.

Values come from a small set, so that rows often conflict and children often have parents. Each seed uses a part of the features.
"""

import dataclasses
import random
from collections.abc import Collection, Sequence
from typing import TypeVar

T = TypeVar("T")

# The share of seeds that use each feature.
FEATURES = {
    "names": 0.3,
    "strict": 0.3,
    "without-rowid": 0.35,
    "autoincrement": 0.3,
    "defaults": 0.5,
    "generated": 0.45,
    "indexes": 0.6,
    "collations": 0.3,
    "constraint-clauses": 0.35,
    "foreign-keys": 0.7,
    "deferred": 0.5,
    "triggers": 0.65,
    "recursive-triggers": 0.12,
    "views": 0.15,
    "upserts": 0.8,
    "excluded-rowid": 0.9,
    "statement-clauses": 0.75,
    "subqueries": 0.6,
    "returning": 0.6,
    "transactions": 0.6,
    "schema-changes": 0.4,
}
TABLE_NAMES = ("User", "Kind", "ITEM", "Заказ", "Élan", "order line")
COLUMN_NAMES = ("oid", "rowid", "OID", "Name", "CODE", "Имя", "Änderung", "änderung", "AÑO", "Şehir", "unit price", "Ref", "qty")
TYPES = ("INT", "INT", "INTEGER", "TEXT", "TEXT", "", "REAL", "NUMERIC", "DECIMAL(10, 2)", "VARCHAR(9)", "BLOB", "BOOLEAN")
STRICT_TYPES = ("INT", "INT", "INTEGER", "TEXT", "TEXT", "ANY", "REAL")
CONSTANT_DEFAULTS = (
    *("0", "2", "-1", "+3", "0x02", "2.0", "5.0", "2.50", "-2.0", "1e0", ".5", "002", "-0.0", "9223372036854775807"),
    *("'2'", "'5.00'", "' 3'", "'1e0'", "'a'", "''", "'0x02'", "'true'", "x'32'", "NULL", "TRUE", "false"),
    *('"false"', '"2"', '"a"', "word", "[true]", "`3`", "(2)", "('3')", "(-2.0)", "(TRUE)", "(NULL)", "(CAST(2 AS TEXT))"),
)
COMPUTED_DEFAULTS = ("(1 + 1)", "(4 / 2.0)", "('1' || '')", "(abs(-3))", "(lower('A'))")
UNUSUAL_VALUES = ("'a'", "'A'", "'b'", "'1'", "'2'", "'03'", "'2.0'", "'a '", "1.0", "2.0", "1.5", "0", "-1", "x'61'")
RESOLUTIONS = ("REPLACE", "REPLACE", "REPLACE", "IGNORE", "IGNORE", "FAIL", "ABORT", "ROLLBACK")
ACTIONS = ("CASCADE", "CASCADE", "CASCADE", "SET NULL", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION")


@dataclasses.dataclass(eq=False)
class Column:
    name: str
    type: str
    is_generated: bool = False
    is_rowid: bool = False


@dataclasses.dataclass(eq=False)
class Table:
    name: str
    columns: list[Column]
    is_strict: bool = False
    has_rowid: bool = True
    is_view: bool = False
    definition: str = ""
    # The columns of each UNIQUE or PRIMARY KEY constraint. The primary key is the first.
    keys: list[list[Column]] = dataclasses.field(default_factory=list)
    has_primary_key: bool = False
    # The conflict targets of its unique indexes.
    targets: list[str] = dataclasses.field(default_factory=list)
    # The child columns, the parent and the parent columns of each foreign key.
    parents: list[tuple[list[Column], "Table", list[Column]]] = dataclasses.field(default_factory=list)

    def stored(self) -> list[Column]:
        return [column for column in self.columns if not column.is_generated]


class Schemas:
    """Draws definitions and expressions. A *scope* is the list of column references that an expression may use."""

    def __init__(self, seed: int, without: Collection[str]) -> None:
        self.rng = random.Random(seed)
        self.features = {name for name, share in FEATURES.items() if self.rng.random() < share and name not in without}
        self.tables: list[Table] = []
        self.objects = 0

    def chance(self, share: float, feature: str | None = None) -> bool:
        return self.rng.random() < share and (feature is None or feature in self.features)

    def pick(self, items: Sequence[T]) -> T:
        return self.rng.choice(items)

    def some(self, items: Sequence[T], most: int) -> list[T]:
        return self.rng.sample(items, self.rng.randint(1, min(most, len(items))))

    def spell(self, name: str) -> str:
        """One use of a name. SQLite ignores the case of ASCII letters only."""
        if self.chance(0.4, "names"):
            change = self.pick((bytes.upper, bytes.lower, bytes.swapcase))
            name = change(name.encode()).decode()
        return self.pick(('"{}"', '"{}"', "[{}]", "`{}`")).format(name) if " " in name or self.chance(0.2, "names") else name

    def list_of(self, columns: Sequence[Column]) -> str:
        return ", ".join(self.spell(column.name) for column in columns)

    def scope(self, table: Table, qualifier: str = "") -> list[str]:
        prefix = qualifier and qualifier + "."
        return [prefix + self.spell(column.name) for column in table.columns]

    def new_name(self, prefix: str) -> str:
        self.objects += 1
        return f"{prefix.upper() if self.chance(0.5, 'names') else prefix}{self.objects}"

    def literal(self) -> str:
        if self.chance(0.8):
            return str(self.rng.randint(1, 6))
        return "NULL" if self.chance(0.35) else self.pick(UNUSUAL_VALUES)

    def computed(self, scope: Sequence[str]) -> str:
        """A deterministic function of some columns, whose repeated application keeps values small."""
        forms = ("{0} % 6 + 1", "{0} % 6 + 1", "({0} + {1}) % 7", "{0} / 2", "coalesce({0}, {2})", "lower({0})", "substr({0} || {1}, 1, 2)")
        rare = ("nullif({0}, {2})", "CAST({0} AS INT)", "typeof({0})", "iif({0} > {2}, {1}, {2})", "{0} = {2}", "json_array(quote({0})) ->> 0 IS {2}")
        return self.pick(forms if self.chance(0.75) else rare).format(self.pick(scope), self.pick(scope), self.literal())

    def comparison(self, scope: Sequence[str]) -> str:
        forms = ("{0} = {2}", "{0} = {2}", "{0} > {2}", "{0} <= {2}", "{0} <> {2}", "{0} IS NOT NULL", "{0} IN ({2}, {3})", "{0} IS NOT {1}", "{0} = {1}", "{0} < {1}")
        return self.pick(forms).format(self.pick(scope), self.pick(scope), self.literal(), self.literal())

    def on_conflict(self) -> str:
        return f" ON CONFLICT {self.pick(RESOLUTIONS)}" if self.chance(0.35, "constraint-clauses") else ""

    def collation(self) -> str:
        return f" COLLATE {self.pick(('NOCASE', 'NOCASE', 'RTRIM'))}" if self.chance(0.25, "collations") else ""

    def new_column(self, table: Table) -> Column:
        taken = {column.name.encode().lower() for column in table.columns}
        free = [name for name in COLUMN_NAMES if name.encode().lower() not in taken]
        name = self.pick(free) if free and self.chance(0.7, "names") else self.new_name("c")
        return Column(name, self.pick(STRICT_TYPES if table.is_strict else TYPES))

    def column_definition(self, table: Table, column: Column) -> str:
        sql = f"{self.spell(column.name)} {column.type}".rstrip() + self.collation()
        if column.is_generated:
            # It may read stored columns on both sides, but only the generated ones before it.
            position = table.columns.index(column)
            scope = [self.spell(other.name) for at, other in enumerate(table.columns) if at < position or not other.is_generated]
            sql += f" AS ({self.pick(scope) if self.chance(0.15) else self.computed(scope)}){self.pick(('', '', ' STORED'))}"
        elif self.chance(0.5, "defaults"):
            sql += f" DEFAULT {self.pick(CONSTANT_DEFAULTS if self.chance(0.85) else COMPUTED_DEFAULTS)}"
        elif self.chance(0.25) and not column.is_rowid:
            sql += f" DEFAULT {self.rng.randint(1, 6)}"
        if self.chance(0.15):
            sql += f" NOT NULL{self.on_conflict()}"
        if self.chance(0.06):
            sql += f" CHECK ({self.spell(column.name)} <> {self.literal()})"
        return sql

    def new_table(self) -> Table:
        """A table with its columns and keys, but without a definition, for which its parents must exist."""
        free = [name for name in TABLE_NAMES if all(name != table.name for table in self.tables)]
        name = self.pick(free) if self.chance(0.8, "names") else self.new_name("t")
        table = Table(name, [], is_strict=self.chance(0.6, "strict"), has_rowid=not self.chance(0.5, "without-rowid"))
        for _ in range(self.rng.randint(2, 4)):
            table.columns.append(self.new_column(table))
        if not table.has_rowid or self.chance(0.85):
            table.has_primary_key = True
            table.keys.append(self.some(table.columns, 2 if self.chance(0.3) else 1))
            if table.has_rowid and len(table.keys[0]) == 1:
                key = table.keys[0][0]
                key.type = "INTEGER" if self.chance(0.7) else key.type
                key.is_rowid = key.type == "INTEGER"
        while len(table.columns) < 6 and self.chance(0.45, "generated"):
            column = dataclasses.replace(self.new_column(table), is_generated=True)
            table.columns.insert(self.rng.randint(0, len(table.columns)), column)
        for _ in range(self.pick((0, 0, 1, 1, 2))):
            key = self.some(table.columns, 2 if self.chance(0.3) else 1)
            if all({it.name for it in key} != {it.name for it in other} for other in table.keys):
                table.keys.append(key)
        return table

    def references(self, table: Table, most: int) -> tuple[list[Column], Table, list[Column], str] | None:
        """A foreign key of at most that many columns, and its REFERENCES clause."""
        keys = [(parent, key) for parent in self.tables for key in parent.keys if len(key) <= most]
        earlier = [(parent, key) for parent, key in keys if table not in self.tables or self.tables.index(parent) < self.tables.index(table)]
        if self.chance(0.75):
            keys = earlier
        if not keys:
            return None
        parent, key = self.pick(keys)
        free = [column for column in table.columns if not (column.is_generated or column.is_rowid)]
        child = self.rng.sample(free if len(free) >= len(key) and self.chance(0.85) else table.columns, len(key))
        sql = f"REFERENCES {self.spell(parent.name)}"
        if not (parent.has_primary_key and key is parent.keys[0] and self.chance(0.5)):
            sql += f"({self.list_of(key)})"
        for event in ("DELETE", "UPDATE"):
            if self.chance(0.65) and not any(column.is_generated for column in child):
                sql += f" ON {event} {self.pick(ACTIONS)}"
        return child, parent, key, sql + " DEFERRABLE INITIALLY DEFERRED" * self.chance(0.5, "deferred")

    def define(self, table: Table) -> None:
        parts = [self.column_definition(table, column) for column in table.columns]
        for key in table.keys:
            kind = "PRIMARY KEY" if table.has_primary_key and key is table.keys[0] else "UNIQUE"
            if len(key) == 1 and self.chance(0.8):
                counts = kind == "PRIMARY KEY" and key[0].is_rowid and self.chance(0.7, "autoincrement")
                parts[table.columns.index(key[0])] += f" {kind}{self.on_conflict()}{' AUTOINCREMENT' * counts}"
            else:
                parts.append(f"{kind} ({self.list_of(key)}{' DESC' * self.chance(0.15)}){self.on_conflict()}")
        for _ in range(2):
            if self.chance(0.55, "foreign-keys") and (reference := self.references(table, 2)):
                table.parents.append(reference[:3])
                parts.append(f"FOREIGN KEY ({self.list_of(reference[0])}) {reference[3]}")
        options = ", ".join(["STRICT"] * table.is_strict + ["WITHOUT ROWID"] * (not table.has_rowid))
        table.definition = f"CREATE TABLE {self.spell(table.name)}({', '.join(parts)}) {options}".rstrip()

    def index(self, table: Table) -> str:
        scope = self.scope(table)
        terms = [self.computed(scope) if self.chance(0.3) else term + self.collation() for term in self.some(scope, 2)]
        if table.parents and self.chance(0.4):
            terms = [self.list_of(self.pick(table.parents)[0])]
        where = f" WHERE {self.comparison(scope)}" if self.chance(0.3) else ""
        is_unique = self.chance(0.4)
        if is_unique:
            table.targets.append(f"({', '.join(terms)}){where}")
        order = " DESC" * self.chance(0.15)
        return f"CREATE {'UNIQUE ' * is_unique}INDEX {self.new_name('i')} ON {self.spell(table.name)}({', '.join(terms)}{order}){where}"
