"""Reduces the statements that lead to a difference between the engine and SQLite.

Delta debugging removes whole statements, and then parts of the remaining ones. Removing a part can make a result depend on the query
plan. Such a candidate is rejected if SQLite's result changes under `reverse_unordered_selects`, which detects most of them but not all.
"""

import contextlib
import json
import re
import select
import sqlite3
import subprocess
import tempfile
from collections.abc import Callable, Iterable

from causes import symptom

TOKEN = re.compile(r"""\s*(x?'(?:[^']|'')*'|(?:[\w.]|"[^"]*"|\[[^\]]*\]|`[^`]*`)+|->>|->|<>|<=|>=|\|\||\S)""")
AGGREGATES = ("count", "sum", "total", "min", "max")
# The instructions after which a recursion is taken to have lost its bound.
ENDLESS = 1_000_000
AFTER_GROUP_BY = ("HAVING", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT")
# Seconds without an answer after which the engine is taken to be stuck.
PATIENCE = 300
ENDED = {"error": "panic: the process ended or is stuck"}


def replay(program: str, lines: Iterable[str]) -> list[dict]:
    """The answers that the engine gives before it ends or is stuck."""
    output = bytearray()
    with tempfile.TemporaryFile("w+", encoding="utf-8") as questions:
        questions.writelines(line + "\n" for line in lines)
        questions.seek(0)
        with subprocess.Popen([program, "--replay"], stdin=questions, stdout=subprocess.PIPE, bufsize=0) as engine:
            while select.select([engine.stdout], [], [], PATIENCE)[0] and (part := engine.stdout.read(1 << 16)):
                output += part
            engine.kill()
    return [json.loads(line) for line in output.split(b"\n")[:-1]]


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

    def run_last(self, statement: dict) -> dict:
        """Runs the statement whose answer is compared."""
        return self.run(statement)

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


def changes(history: list[dict]) -> list[dict]:
    """The statements that are not queries, without the writes that are known to be rolled back before the last transaction."""
    ended = max((at for at, statement in enumerate(history) if statement["sql"] == "ROLLBACK"), default=-1)
    return [it for at, it in enumerate(history) if it["kind"] != "Read" and not (it.get("is_rolled_back") and at <= ended)]


def indivisible(tokens: list[re.Match]) -> list[tuple[int, int]]:
    """The positions of the GROUP BY clauses and of the aggregates' names with their parentheses. Without a part of them, a query may have bare columns."""
    spans = []
    for first, start in enumerate(tokens[:-1]):
        if start[1] in AGGREGATES:
            spans.append((start.start(1), tokens[first + 1].end()))
        elif start[1] == "GROUP" and tokens[first + 1][1] == "BY":
            depth, end = 0, start
            for token in tokens[first:]:
                depth += (token[1] == "(") - (token[1] == ")")
                if depth < 0 or token[1] in AFTER_GROUP_BY:
                    break
                end = token
            spans.append((start.start(1), end.end()))
    return spans


def edits(sql: str) -> list[tuple[int, int, str]]:
    """Edits that remove a balanced run of tokens, put a constant in its place, or remove a pair of parentheses. Those that save most come first."""
    tokens = list(TOKEN.finditer(sql))
    found = []
    for first, start in enumerate(tokens):
        depth = 0
        for end in tokens[first:]:
            depth += (end[1] == "(") - (end[1] == ")")
            if depth < 0:
                break
            if depth == 0:
                found.append((start.start(), end.end(), ""))
                if end is not start and end[1] in (")", "END"):
                    found.append((start.start(1), end.end(), "1"))
                    if start[1] == "(":
                        found.append((start.start(1), end.end(), " " + sql[start.end() : end.start()]))
    for low, high in indivisible(tokens):
        found = [(start, end, text) for start, end, text in found if end <= low or start >= high or start <= low and end >= high]
    return sorted(found, key=lambda edit: edit[0] - edit[1] + len(edit[2]))


def outcome(database: sqlite3.Connection, statement: dict) -> list[str] | None:
    """SQLite's rows, in order if that matters, or None for an error."""
    params = [bytes.fromhex(value["blob"]) if isinstance(value, dict) else value for value in statement["params"]]
    database.set_progress_handler(lambda: True, ENDLESS)
    try:
        rows = list(map(repr, database.execute(statement["sql"], params)))
    except sqlite3.Error as error:
        return ["endless"] if str(error) == "interrupted" else None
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
        self.script, shorter = (
            [{key: statement[key] for key in ("sql", "params", "kind", "ordered", "grammar", "tables", "export") if key in statement} for statement in script]
            for script in (history, changes(history[:-1]) + history[-1:])
        )
        self.found = found
        self.attempt(shorter)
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

    def edits(self, sql: str) -> list[tuple[int, int, str]]:
        return edits(sql)

    def shorten(self, position: int) -> None:
        rejected = set()
        while True:
            before, statement, after = self.script[:position], self.script[position], self.script[position + 1 :]
            with contextlib.closing(self.connect()) as database:
                for earlier in before:
                    outcome(database, earlier)
                for start, end, replacement in self.edits(sql := statement["sql"]):
                    edit = (sql[max(start - 4, 0) : end], replacement)
                    candidate = statement | {"sql": sql[:start] + replacement + sql[end:]}
                    # Most candidates do not even compile.
                    if edit in rejected or outcome(database, candidate | {"sql": "EXPLAIN " + candidate["sql"]}) is None:
                        continue
                    if self.attempt([*before, candidate, *after]):
                        break
                    rejected.add(edit)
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
        return outcomes[0] == outcomes[1] != ["endless"]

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
            found = self.difference(database, self.engine.run_last(last)) or ""
        self.replayed = before if last["kind"] == "Read" and "panic" not in found else None
        if symptom(found) != symptom(self.found):
            return False
        self.script, self.found = script, found
        return True
