"""Reduces the statements that lead to a difference between the engine and SQLite.

Delta debugging removes whole statements, and then parts of the remaining ones. Removing a part can make a result depend on the query
plan. Such a candidate is rejected if SQLite's result changes under `reverse_unordered_selects`, which detects most of them but not all.
"""

import contextlib
import json
import re
import sqlite3
import subprocess
from collections.abc import Callable, Iterator

from causes import symptom

TOKEN = re.compile(r"""\s*(x?'(?:[^']|'')*'|[\w."]+|->>|->|<>|<=|>=|\|\||\S)""")


class Engine:
    """The engine, in a process that runs the statements that it is sent."""

    def __init__(self, program: str) -> None:
        self.process = subprocess.Popen([program, "--replay"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, encoding="utf-8")

    def reset(self) -> None:
        self.process.stdin.write("\n")

    def run(self, statement: dict) -> dict:
        """Returns the statement with its answer."""
        print(json.dumps(statement), file=self.process.stdin, flush=True)
        return statement | json.loads(self.process.stdout.readline())

    def close(self) -> None:
        self.process.communicate()


def literal(value: object) -> str:
    if isinstance(value, dict):
        return f"x'{value['blob']}'"
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return "NULL" if value is None else repr(value)


def without_parameters(statement: dict) -> dict:
    values = iter(statement["params"])
    return statement | {"sql": re.sub(r"\?", lambda _: literal(next(values)), statement["sql"]), "params": []}


def shorter_texts(sql: str) -> Iterator[str]:
    """Yields the text without a balanced run of tokens, with a constant in its place, or without a pair of parentheses. Long runs come first."""
    tokens = list(TOKEN.finditer(sql))
    edits = []
    for first, start in enumerate(tokens):
        depth = 0
        for end in tokens[first:]:
            depth += (end[1] == "(") - (end[1] == ")")
            if depth < 0:
                break
            if depth == 0:
                edits.append((start.start(), end.end(), ""))
                if end is not start and end[1] in (")", "END"):
                    edits.append((start.start(1), end.end(), "1"))
                    if start[1] == "(":
                        edits.append((start.start(1), end.end(), " " + sql[start.end() : end.start()]))
    for start, end, replacement in sorted(edits, key=lambda edit: edit[0] - edit[1] + len(edit[2])):
        yield sql[:start] + replacement + sql[end:]


def outcome(database: sqlite3.Connection, statement: dict) -> list[str] | None:
    """SQLite's rows, in order if that matters, or None for an error."""
    params = [bytes.fromhex(value["blob"]) if isinstance(value, dict) else value for value in statement["params"]]
    try:
        rows = list(map(repr, database.execute(statement["sql"], params)))
    except sqlite3.Error:
        return None
    return rows if statement["ordered"] else sorted(rows)


class Minimizer:
    """Reduces one difference. `connect` opens an empty database of SQLite, and `difference` runs a statement on it and compares the answers."""

    def __init__(self, engine: Engine, connect: Callable[[], sqlite3.Connection], difference: Callable[[sqlite3.Connection, dict], str | None]) -> None:
        self.engine, self.connect, self.difference = engine, connect, difference
        self.script: list[dict] = []
        self.found = ""
        # The statements that the engine's database has run, if it is known to be in the state after them.
        self.replayed: list[dict] | None = None

    def run(self, history: list[dict], found: str) -> tuple[str, str]:
        """Returns a script whose last statement has the same symptom as that of `history`, and its difference."""
        self.script = [{key: statement[key] for key in ("sql", "params", "kind", "ordered", "grammar")} for statement in history]
        self.found = found
        self.attempt([statement for statement in self.script[:-1] if statement["kind"] != "Read"] + self.script[-1:])
        self.remove_statements()
        self.attempt(list(map(without_parameters, self.script)))
        self.attempt([*self.script[:-1], self.script[-1] | {"ordered": False}])
        self.attempt([statement | {"sql": statement["sql"].replace('"', "") if "{" not in statement["sql"] else statement["sql"]} for statement in self.script])
        self.shorten(len(self.script) - 1)
        self.remove_statements()
        for position in reversed(range(len(self.script))):
            self.shorten(position)
        self.remove_statements()
        lines = [statement["sql"] + ";" + (f" -- with {json.dumps(statement['params'])}" if statement["params"] else "") for statement in self.script]
        return "\n".join(lines), self.found

    def remove_statements(self) -> None:
        size = len(self.script)
        while size > 1:
            size = (size + 1) // 2
            for end in range(len(self.script) - 1, 0, -size):
                self.attempt(self.script[: max(end - size, 0)] + self.script[end:])

    def shorten(self, position: int) -> None:
        rejected = set()
        while True:
            before, statement, after = self.script[:position], self.script[position], self.script[position + 1 :]
            with contextlib.closing(self.connect()) as database:
                for earlier in before:
                    outcome(database, earlier)
                for sql in shorter_texts(statement["sql"]):
                    candidate = statement | {"sql": sql}
                    # Most candidates do not even compile.
                    if sql in rejected or outcome(database, candidate | {"sql": f"EXPLAIN {sql}"}) is None:
                        continue
                    if self.attempt([*before, candidate, *after]):
                        break
                    rejected.add(sql)
                else:
                    return

    def is_determined(self, script: list[dict]) -> bool:
        """Whether SQLite runs the last statement if it did so before, with a result that does not depend on the order of its scans."""
        outcomes = []
        for is_reversed in (0, 1):
            with contextlib.closing(self.connect()) as database:
                database.execute(f"PRAGMA reverse_unordered_selects = {is_reversed}")
                outcomes.append([outcome(database, statement) for statement in script][-1])
            if outcomes[0] is None:
                return "accepted" in self.found or "panic" in self.found
        return outcomes[0] == outcomes[1]

    def attempt(self, script: list[dict]) -> bool:
        """Continues with `script` if it has the same symptom."""
        *before, last = script
        if not self.is_determined(script):
            return False
        with contextlib.closing(self.connect()) as database:
            if before == self.replayed:
                for statement in before:
                    outcome(database, statement)
            else:
                self.engine.reset()
                self.replayed = None
                for statement in before:
                    # A statement that fails on one side only would introduce a difference of its own.
                    if ("error" in self.engine.run(statement)) != (outcome(database, statement) is None) and statement["kind"] != "Read":
                        return False
            found = self.difference(database, self.engine.run(last)) or ""
        self.replayed = before if last["kind"] == "Read" and "panic" not in found else None
        if symptom(found) != symptom(self.found):
            return False
        self.script, self.found = script, found
        return True
