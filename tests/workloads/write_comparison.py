"""Compares generated writes with SQLite: the rows or the error of each statement, all tables after it, and the database file.

A difference is one of:

    silent       the engine reports no error but has another result, or it has other tables after an error
    refused      only the engine reports an error, or rejects the statement
    other error  both report an error, of different kinds, and have the same tables

It is excused, and counted, only if the older SQLite gives exactly the engine's result, if SQLite's own result changes with the order of
its scans, if it becomes the engine's with another order of its tables, or if a failed statement has used up rowids of AUTOINCREMENT.
"""

import argparse
import ast
import contextlib
import dataclasses
import itertools
import json
import os
import re
import sqlite3
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

import apsw
import causes
import minimize
from write_statements import RUNAWAY, SEQUENCES, Writes

Statement = dict[str, Any]
Rows = list[str]

COUNTERS = "SELECT changes(), last_insert_rowid()"
# The database file is checked after at least that many statements, and after the last.
EXPORT_INTERVAL = 20
# SQLite runs the actions of foreign keys in an order that follows from that of the tables in its schema.
REVERSE_TABLES = ("PRAGMA writable_schema = ON", "UPDATE sqlite_schema SET rowid = -rowid WHERE type = 'table'", "PRAGMA writable_schema = RESET")


def formatted(rows: list[Any]) -> Rows:
    """Rows in a form that shows the type of each value, and has no order."""
    return sorted(repr([bytes.fromhex(it["blob"]) if isinstance(it, dict) else it + 0 if isinstance(it, float) else it for it in row]) for row in rows)


@dataclasses.dataclass
class Outcome:
    error: str | None
    rows: Rows
    # The rows of each table, by its query. None if the query fails.
    tables: dict[str, Rows | None]
    changes: int | None
    # SQLite's is None unless the statement has changed it.
    last_rowid: int | None


class Sqlite:
    """An empty database of apsw's SQLite or Python's, or a file."""

    def __init__(self, is_older: bool = False, path: str = ":memory:") -> None:
        self.connection: Any = sqlite3.connect(path, isolation_level=None) if is_older else apsw.Connection(path)
        self.execute("PRAGMA foreign_keys = ON")

    def execute(self, sql: str, params: Any = ()) -> list[Any]:
        try:
            return list(self.connection.execute(sql, params))
        except apsw.Error as error:
            raise sqlite3.Error(str(error)) from error

    def set_progress_handler(self, handler: Callable[[], bool], instructions: int) -> None:
        self.connection.set_progress_handler(handler, instructions)

    def close(self) -> None:
        self.connection.close()

    def read(self, sql: str) -> Rows | None:
        try:
            return formatted(self.execute(sql))
        except sqlite3.Error:
            return None

    def write(self, statement: Statement) -> tuple[str | None, list[Any]]:
        if is_reversed := statement.get("is_reversed"):
            self.execute("PRAGMA reverse_unordered_selects = ON")
        try:
            return None, self.execute(statement["sql"])
        except sqlite3.Error as error:
            return str(error), []
        finally:
            if is_reversed:
                self.execute("PRAGMA reverse_unordered_selects = OFF")

    def run(self, statement: Statement) -> Outcome:
        [(_, before)] = self.execute(COUNTERS)
        error, rows = self.write(statement)
        [(changes, rowid)] = self.execute(COUNTERS)
        tables = {query: self.read(query) for query in statement["tables"]}
        return Outcome(error, formatted(rows), tables, changes if statement["kind"] == "Write" else None, rowid if rowid != before else None)

    def orphans(self) -> Rows | None:
        return self.read('SELECT "table", parent FROM pragma_foreign_key_check')


def questions(statement: Statement) -> list[Statement]:
    """What the engine is sent for a statement."""
    first = {key: statement[key] for key in ("sql", "export") if key in statement}
    return [first, *({"sql": query, "kind": "Repeated"} for query in (COUNTERS, *statement["tables"]))]


def outcome_of(statement: Statement, answers: list[Statement]) -> Outcome:
    own, counters, *tables = answers
    [(changes, rowid)] = counters.get("rows", [(None, None)])
    contents = {query: formatted(answer["rows"]) if "rows" in answer else None for query, answer in zip(statement["tables"], tables, strict=True)}
    return Outcome(own.get("error"), formatted(own.get("rows", [])), contents, changes, rowid)


def error_kind(message: str) -> str:
    return re.sub(r"(constraint failed|cannot store).*", r"\1", message)


def is_rejection(error: str | None) -> bool:
    """Whether an error is about the statement, and not about the data."""
    return error is not None and ("is not supported" in error or not re.match(r"(\w+ ){1,2}constraint failed|cannot store|datatype mismatch|raised", error))


def other_rows(wanted: Rows | None, given: Rows | None) -> str:
    missing, extra = ([row for row in one or [] if row not in (other or [])] for one, other in ((wanted, given), (given, wanted)))
    if wanted is None or given is None:
        return "no rows, because one side cannot read them,"
    return f"other rows: missing {' '.join(missing[:3])}, extra {' '.join(extra[:3])}"


def compare(wanted: Outcome, given: Outcome) -> str | None:
    if given.error and given.error.startswith("panic"):
        return f"silent, {given.error}"
    if given.error and not wanted.error:
        return f"refused: {given.error}"
    if wanted.error and not given.error:
        return f"silent, accepted, where SQLite says: {error_kind(wanted.error)}"
    if is_rejection(given.error) and not is_rejection(wanted.error):
        return f"refused: {given.error}"
    for query, rows in wanted.tables.items():
        if rows != given.tables[query]:
            return f"silent, a table has {other_rows(rows, given.tables[query])} in {query}"
    if wanted.error:
        kinds = error_kind(given.error or ""), error_kind(wanted.error)
        return None if kinds[0] == kinds[1] else "other error: {} in place of {}".format(*kinds)
    if wanted.rows != given.rows:
        return f"silent, RETURNING has {other_rows(wanted.rows, given.rows)}"
    if wanted.changes not in (None, given.changes):
        return f"silent, changes() is {given.changes} in place of {wanted.changes}"
    if wanted.last_rowid not in (None, given.last_rowid):
        return f"silent, last_insert_rowid() is {given.last_rowid} in place of {wanted.last_rowid}"
    return None


def compare_file(database: Sqlite, statement: Statement, tables: dict[str, Rows | None]) -> str | None:
    """How the engine's file, as SQLite reads it, differs from `database`."""
    with contextlib.closing(Sqlite(path=statement["export"])) as file:
        if (faults := file.read("PRAGMA integrity_check")) != ["['ok']"] and database.read("PRAGMA integrity_check") == ["['ok']"]:
            return f"silent, integrity_check of the file has {other_rows([], faults)}"
        for query, rows in tables.items():
            if file.read(query) != rows:
                return f"silent, the file has {other_rows(rows, file.read(query))} in {query}"
        if file.orphans() != database.orphans():
            return f"silent, foreign_key_check of the file has {other_rows(database.orphans(), file.orphans())}"
    return None


def difference(database: Sqlite, statement: Statement) -> str | None:
    wanted = database.run(statement)
    found = compare(wanted, statement["outcome"])
    return found or (compare_file(database, statement, wanted.tables) if "export" in statement and not database.connection.in_transaction else None)


EXCUSES = ("as in the older SQLite", "as with reversed scans", "with another result in reversed scans", "with a gap in AUTOINCREMENT after an error", "as with the tables created in reverse order")


def replayed(history: list[Statement], is_older: bool = False) -> Sqlite:
    database = Sqlite(is_older)
    for statement in history:
        database.write(statement)
    return database


def older_copy(database: Sqlite) -> Sqlite:
    """The older SQLite with the rows and settings of `database`. Its own run of the earlier statements may have led to other rows."""
    older = Sqlite(is_older=True)
    if image := database.connection.serialize("main"):
        older.connection.deserialize(image)
    if database.connection.in_transaction:
        older.execute("BEGIN")
    for pragma in ("recursive_triggers", "defer_foreign_keys"):
        [(value,)] = database.execute(f"PRAGMA {pragma}")
        older.execute(f"PRAGMA {pragma} = {value}")
    return older


def has_tables(database: Sqlite, statement: Statement) -> bool:
    """Whether the database has the tables that the engine had after a statement."""
    return all(database.read(query) == rows for query, rows in statement["outcome"].tables.items())


def skips_rowids(wanted: Outcome, given: Outcome) -> bool:
    """Whether the only difference is that counters of AUTOINCREMENT are higher. SQLite's manual allows that after a failed INSERT."""
    lower, higher = (dict(map(ast.literal_eval, it.tables.get(SEQUENCES) or [])) for it in (wanted, given))
    rest = dataclasses.replace(given, tables=given.tables | {SEQUENCES: wanted.tables.get(SEQUENCES)})
    return lower != higher and all(higher.get(table, 0) >= counter for table, counter in lower.items()) and not compare(wanted, rest)


def excuse(history: list[Statement], statement: Statement) -> str | None:
    for older in (replayed(history, is_older=True), older_copy(replayed(history))):
        if all(has_tables(older, last) for last in history[-1:]) and not difference(older, statement):
            return EXCUSES[0]
    reordered = replayed(history)
    for sql in REVERSE_TABLES:
        reordered.execute(sql)
    if not compare(reordered.run(statement), statement["outcome"]):
        return EXCUSES[4]
    forward, backward = (replayed(history).run(statement | {"is_reversed": it}) for it in (False, True))
    if forward.error and skips_rowids(forward, statement["outcome"]):
        return EXCUSES[3]
    if forward == backward or (statement["outcome"].error or "").startswith("panic"):
        return None
    if not compare(backward, statement["outcome"]):
        return EXCUSES[1]
    # The order does not explain an error that SQLite has in neither.
    errors = {error_kind(it.error or "") for it in (forward, backward)}
    return EXCUSES[2] if error_kind(statement["outcome"].error or "") in errors else None


def follow(statements: list[Statement], report: causes.Report) -> Iterator[tuple[list[Statement], str]]:
    """Yields each difference with the statements up to it. Ends when the databases differ."""
    database, counts = Sqlite(), report.counts
    history: list[Statement] = []
    for position, statement in enumerate(statements, 1):
        counts["statements"] += 1
        counts["writes"] += statement["kind"] == "Write"
        counts["files"] += "export" in statement
        if not (found := difference(database, statement)):
            counts["failed on both"] += statement["outcome"].error is not None
            history.append(statement)
            continue
        excused = excuse(history, statement)
        counts[excused or re.split("[,:]", found)[0]] += 1
        if not excused:
            yield [*history, statement], found
        # SQLite follows the engine by running the statement, by running it in reverse order, or by omitting it.
        choices = [[statement], [statement | {"is_reversed": True}], []] if excused else [] if found.startswith("silent") else [[], [statement]]
        for added in choices if statement["kind"] == "Write" else []:
            if has_tables(database := replayed(history + added), statement) and database.connection.in_transaction != statement["is_committed"]:
                history += added
                break
        else:
            counts["not compared"] += len(statements) - position
            return


def answered(options: argparse.Namespace, seeds: range, directory: str) -> Iterator[list[Statement]]:
    """The statements of each seed, with the engine's outcomes."""
    scripts = [Writes(seed, options.without).run(options.steps) for seed in seeds]
    for script in scripts if "export" not in options.without else []:
        last = 0
        for position, statement in enumerate(script, 1):
            if statement["is_committed"] and (position - last >= EXPORT_INTERVAL or position == len(script)):
                statement["export"], last = os.path.join(directory, f"{statement['seed']}-{position}"), position
    while scripts:
        lines = [line for script in scripts for line in ("", *(json.dumps(it) for statement in script for it in questions(statement)))]
        answers = iter(minimize.replay(options.program, lines[1:]))
        is_alive = True
        while scripts and is_alive:
            for statement in (script := scripts.pop(0)):
                own = [next(answers, minimize.ENDED) for _ in range(2 + len(statement["tables"]))]
                is_alive &= own[-1] is not minimize.ENDED
                statement["outcome"] = outcome_of(statement, own)
            yield script


def run_batch(options: argparse.Namespace, seeds: range) -> causes.Report:
    report = causes.Report()
    with tempfile.TemporaryDirectory() as directory:
        for statements in answered(options, seeds, directory):
            report.differences += [(history[-1], found) for history, found in follow(statements, report)]
    return report


class Engine(minimize.Engine):
    def run_last(self, statement: Statement) -> Statement:
        return statement | {"outcome": outcome_of(statement, [self.run(question) for question in questions(statement)])}


class Minimizer(minimize.Minimizer):
    """Removes whole clauses and list items only, because each attempt replays the script."""

    BOUNDARY = re.compile(
        r"\s*([,;)]|$|(ON|OR|WHERE|WHEN|BEGIN|END|RETURNING|DEFAULT|NOT NULL|CHECK|COLLATE|UNIQUE|PRIMARY|AUTOINCREMENT|DEFERRABLE|REFERENCES|STRICT|WITHOUT|STORED)\b)"
    )

    def edits(self, sql: str) -> list[tuple[int, int, str]]:
        if sql.startswith(("INSERT", "REPLACE", "UPDATE", "DELETE")) and sql != self.script[-1]["sql"]:
            return []
        clauses = [(start, end, "") for start, end, text in super().edits(sql) if not text and self.BOUNDARY.match(sql, start) and self.BOUNDARY.match(sql, end)]
        # Two keys must not merge into one with two actions.
        clauses = [edit for edit in clauses if "REFERENCES" not in sql[edit[0] : edit[1]] or not sql.startswith(" ON ", edit[1])]
        resolutions = [(*match.span(), "") for match in re.finditer(r" OR [A-Z]{4,}\b|(?<=BEGIN) [^;]*;", sql)]
        return clauses + resolutions

    def is_determined(self, script: list[Statement]) -> bool:
        """Whether SQLite compiles and finishes all statements. That spares the engine most attempts."""
        with contextlib.closing(Sqlite()) as database:
            database.set_progress_handler(lambda: True, RUNAWAY)
            errors = (database.write(statement)[0] or "" for statement in script)
            return not any(re.search("interrupted|too many levels|no such|no column|syntax|values|mismatch -|does not match", error) for error in errors)


def effective(history: list[Statement]) -> list[Statement]:
    """The statements without the earlier writes that changed no table."""
    pairs = itertools.pairwise(history[:-1])
    idle = [later for earlier, later in pairs if later["kind"] == "Write" and (later["outcome"].tables, later["is_committed"]) == (earlier["outcome"].tables, earlier["is_committed"])]
    return [statement for statement in history if not any(statement is it for it in idle)]


def print_minimized(options: argparse.Namespace) -> None:
    with contextlib.closing(Engine(options.program)) as engine, tempfile.TemporaryDirectory() as directory:
        for seed in options.minimize:
            [statements] = answered(options, range(seed, seed + 1), directory)
            symptoms = set()
            for history, found in follow(statements, causes.Report()):
                if causes.symptom(found) not in symptoms and found.startswith(options.only):
                    symptoms.add(causes.symptom(found))
                    script, shortest = Minimizer(engine, Sqlite, difference).run(effective(history), found)
                    print(f"-- @ writes seed {seed}: {shortest}\n{script}", flush=True)


def summarize(options: argparse.Namespace, report: causes.Report) -> int:
    """Prints the counts, and returns the number of failures."""
    counts = report.counts
    print(f"{counts['statements']} statements, {counts['writes']} of them INSERT, UPDATE or DELETE; {counts['files']} files")
    print(f"{counts['failed on both']} fail on both sides; {counts['not compared']} more follow a difference and were not compared")
    print("excused: " + ", ".join(f"{counts[name]} {name}" for name in EXCUSES))
    print(f"{counts['silent']} silent differences, {counts['refused']} refused, {counts['other error']} with another error")
    loud = counts["refused"] + counts["other error"]
    failed = sum(count for count, allowed in ((counts["silent"], options.silent), (loud, options.refusals)) if count > allowed)
    print(f"{counts['statements'] - failed} passed, {failed} failed")
    return failed
