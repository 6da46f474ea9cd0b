"""Groups the differences that `beside-sqlite` finds by their likely cause."""

import collections
import re

# Differences of the typed grammar that are no bugs of the engine. Each pattern matches the statement, a newline and the difference.
LISTED = [
    # SQLite 3.40 sometimes takes the updated row for a conflicting one.
    r"UPDATE OR REPLACE .*\naccepted, where SQLite says: UNIQUE constraint failed: .*",
    # It sometimes reports NULL in a generated NOT NULL column of a sound database.
    r"""PRAGMA integrity_check\nother rows: 1 in place of \d+; missing \[\("'NULL value in .*, extra \[\("'ok'",\)\]""",
    # It checks a temporary view or trigger after it has renamed the column there, but not yet in the table.
    r"ALTER TABLE \S+ RENAME COLUMN \w+ TO (\w+)\naccepted, where SQLite says: error in \w+ \w+: no such column: (\w+\.)?\1",
    # docs/sql.md lists this acceptance. A view is invalid if it reads the rowid of a table that has none.
    r"(?i)ALTER TABLE .*\naccepted, where SQLite says: error in view \w+: no such column: (\w+\.)?(oid|_?rowid_?)",
    # docs/sql.md lists these three refusals of the rowid in a partial index.
    r"(?i)CREATE .*INDEX .* WHERE .*\nrefused: expression not supported in partial index WHERE clauses: .*\.\W?(oid|_?rowid).*",
    r"(?i)CREATE .*INDEX .* WHERE .*\b(oid|rowid|_rowid_)\b.*\nrefused: a partial index on \w+ cannot use the rowid in its WHERE clause: .*",
    r"(?i)ALTER TABLE \S+ DROP COLUMN \w+\nrefused: no such column: (oid|_?rowid_?)",
    # docs/sql.md lists the comparison of a row with `*` in a write.
    r"(UPDATE|DELETE) .*,.*\) ?(=|<>|<=?|>=?|IS|IS NOT) ?\(+SELECT \* FROM .*\naccepted, where SQLite says: row value misused",
    # docs/sql.md lists USING in a permanent view, on a column of a view, subquery or CTE.
    (
        r"CREATE VIEW .*? AS .*?SELECT .*(SELECT |\b[vVwW]\d+\b).* USING ?\(.*\n"
        r"refused: cannot join using column \w+ - column not present in both tables; if a subquery or view has it .*"
    ),
    # docs/sql.md lists this stored form of a partial index on the child key of a temporary table.
    (
        r"""SELECT name, tbl_name, sql FROM sqlite_temp_schema .*\nother rows: (\d+) in place of \1; missing \[\([^\]]*\)\], """
        r"""extra \[(\("'\w+'", "'\w+'", ['"\\]+CREATE INDEX \w+ ON \S+ \(\+ .*?['"]\)(, )?)+\]"""
    ),
]

# Seeds that reach a known difference for which there is no narrow pattern, each with its symptom.
LISTED_SEEDS = {
    # RENAME COLUMN misses a column in a window of a trigger's common table expression.
    ("typed", 166): "accepted, where SQLite says: error in trigger _ after rename: no such column: _",
    # docs/sql.md lists a rename while SQLite finds a view or trigger invalid.
    ("respelled", 10050): "accepted, where SQLite says: error in trigger _ after rename: no such column: _",
    ("respelled", 10361): "accepted, where SQLite says: error in trigger _: no such column: _",
    # Without its aliases, a query with LIMIT sorts twice by one column, and the order of its rows is no longer total.
    ("respelled", 10063): "other rows",
    # A write reads `rowid` in a view. That is NULL in SQLite 3.40, and the rowid of the changed row in 3.55 and here.
    ("respelled", 10304): "other rows",
}


def has_uneven_values(sql: str) -> bool:
    """Whether the rows of a VALUES clause differ in their numbers of terms."""
    for start in re.finditer(r"\bVALUES\b", sql):
        depth, commas = 0, []
        for token in re.findall(r"""'[^']*'|"[^"]*"|\S""", sql[start.end() :]):
            if depth == 0 and token not in ("(", ","):
                break
            if depth == 0 and token == "(":
                commas.append(0)
            if depth == 1 and token == ",":
                commas[-1] += 1
            depth += (token == "(") - (token == ")")
        if len(set(commas)) > 1:
            return True
    return False


def is_listed(statement: dict, found: str) -> bool:
    # docs/sql.md lists that such a trigger fails at once. In SQLite it fails on use.
    if found == "refused: all VALUES must have the same number of terms":
        return bool(re.match(r"CREATE (TEMP )?TRIGGER ", statement["sql"])) and has_uneven_values(statement["sql"])
    is_listed_seed = LISTED_SEEDS.get((statement["grammar"], statement["seed"])) == symptom(found)
    return is_listed_seed or any(re.fullmatch(pattern, f"{statement['sql']}\n{found}") for pattern in LISTED)


def symptom(found: str) -> str:
    """A difference without the rows, names and numbers that vary between its occurrences."""
    found = re.sub(r"(other rows|other names|other types|slow): .*", r"\1", found, flags=re.DOTALL)
    return re.sub(r"[\w.]*(\d|\bid\b|\bsu\b)[\w.]*", "_", found.replace('"', ""))[:160]


def productions(statement: dict) -> list[str]:
    return re.findall(r"\w+", statement["productions"])


def is_measured(statement: dict) -> bool:
    """Whether the instructions of a statement are compared with SQLite's."""
    return bool(productions(statement)) if statement["grammar"] == "plans" else statement["kind"] == "Read"


def describe(statement: dict, found: str) -> str:
    params = str(statement["params"])
    return f"{statement['grammar']} seed {statement['seed']}: {statement.get('definition', '')}{statement['sql'][:700]} {params if len(params) < 200 else '…'}\n  {found}"


class Report:
    """The outcome of some clients."""

    def __init__(self) -> None:
        self.counts: collections.Counter[str] = collections.Counter()
        # How many statements had each list of productions.
        self.drawn: collections.Counter[str] = collections.Counter()
        self.differences: list[tuple[dict, str]] = []

    def count(self, statement: dict) -> None:
        self.counts["statements"] += 1
        self.counts["measured"] += is_measured(statement)
        self.drawn[statement["productions"]] += 1

    def add(self, other: "Report") -> None:
        self.counts += other.counts
        self.drawn += other.drawn
        self.differences += other.differences

    def drawn_by_production(self) -> collections.Counter[str]:
        drawn: collections.Counter[str] = collections.Counter()
        for listed, times in self.drawn.items():
            drawn.update(dict.fromkeys(re.findall(r"\w+", listed), times))
        return drawn

    def print_slow_by_production(self) -> None:
        slow = collections.Counter(name for statement, found in self.differences if found.startswith("slow") for name in productions(statement))
        for name, times in sorted(self.drawn_by_production().items(), key=lambda item: -slow[item[0]] / item[1]):
            print(f"{slow[name]:5} of {times:5} slow: {name}")

    def groups(self) -> dict[str, list[tuple[dict, str]]]:
        """Groups errors by their message, and other differences by the production whose statements have them most often."""
        drawn = self.drawn_by_production()
        differed = collections.Counter((symptom(found), name) for statement, found in self.differences for name in productions(statement))
        groups = collections.defaultdict(list)
        for statement, found in self.differences:
            cause = symptom(found)
            if cause.endswith(("other rows", "other names", "other types", "slow")):
                rates = [(differed[cause, name] / drawn[name], name) for name in productions(statement)]
                cause += f": {max(rates, default=(0, 'unknown'))[1]}"
            groups[cause].append((statement, found))
        return groups

    def print_groups(self) -> None:
        """Prints each group with its first seeds, in the order of their statements' lengths, and its shortest statement."""
        for cause, members in sorted(self.groups().items(), key=lambda group: -len(group[1])):
            members.sort(key=lambda member: len(member[0]["sql"]))
            seeds = list(dict.fromkeys(str(statement["seed"]) for statement, _ in members))
            print(f"{len(members):5}  {cause}\n       seeds {' '.join(seeds[:12])}{' …' * (len(seeds) > 12)}")
            print("       " + describe(*members[0]).replace("\n ", "\n      "))
