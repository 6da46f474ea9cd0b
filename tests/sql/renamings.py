"""Variants of a script that differ only in their names or table options: `run` has them as forms, and `beside-sqlite` as `--variant`."""

import contextlib
import itertools
import re
import sqlite3
import zlib
from collections.abc import Callable

Variant = Callable[[list[str]], list[str]]

TOKEN = re.compile(
    r"""--[^\n]*|/\*.*?\*/|[xX]?'(?:[^']|'')*'|"(?:[^"]|"")*"|`(?:[^`]|``)*`|\[[^\]]*\]"""
    r"|[?:@$]\w*|\.?\d[\w.]*|(?P<word>[^\W\d][\w$]*)",
    re.DOTALL,
)
DEFINES = re.compile(r"(?:\s|--[^\n]*\n)*(?:create|alter|drop)\b", re.IGNORECASE)
READS_SCHEMA = re.compile(r"pragma|sqlite_", re.IGNORECASE)
# SQLite's keywords, and the words that it recognizes only without quotes.
KEYWORD = re.compile(
    """abort|action|add|after|all|alter|always|analyze|and|as|asc|attach|autoincrement|before|begin|between|by|cascade|case
    |cast|check|collate|column|commit|conflict|constraint|create|cross|current|current_date|current_time|current_timestamp
    |database|default|deferrable|deferred|delete|desc|detach|distinct|do|drop|each|else|end|escape|except|exclude|exclusive
    |exists|explain|fail|filter|first|following|for|foreign|from|full|generated|glob|group|groups|having|if|ignore|immediate
    |in|index|indexed|initially|inner|insert|instead|intersect|into|is|isnull|join|key|last|left|like|limit|match
    |materialized|natural|no|not|nothing|notnull|null|nulls|of|offset|on|or|order|others|outer|over|partition|plan|pragma
    |preceding|primary|query|raise|range|recursive|references|regexp|reindex|release|rename|replace|restrict|returning|right
    |rollback|row|rows|savepoint|select|set|table|temp|temporary|then|ties|to|transaction|trigger|unbounded|union|unique
    |update|using|vacuum|values|view|virtual|when|where|window|with|without
    |true|false|stored|strict""",
    re.IGNORECASE | re.VERBOSE,
)
TYPE = re.compile(
    r"any|(big|small|tiny|medium)?int[28]?|integer|big|unsigned|n?(var)?char|character|varying|text|[bc]lob|real|double"
    r"|precision|float|numeric|decimal|bool|boolean|date|datetime|time|timestamp",
    re.IGNORECASE,
)
ROWID = ("oid", "rowid", "_rowid_")
with contextlib.closing(sqlite3.connect(":memory:")) as _database:
    BUILT_IN = {name for (name,) in _database.execute("SELECT name FROM pragma_function_list")} | {*ROWID, "main", "new", "old", "excluded"}


def declared(script: list[str]) -> tuple[list[str], list[str]]:
    """The names of the objects and of the columns that a script declares, in lowercase. Those of virtual tables are part of their syntax."""
    objects: dict[str, None] = {}
    columns: dict[str, None] = {}
    fixed = set(BUILT_IN)
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        for sql in filter(DEFINES.match, script):
            with contextlib.suppress(sqlite3.Error):
                database.execute(sql)
                for kind, name, text in database.execute("SELECT type, name, sql FROM sqlite_schema UNION ALL SELECT type, name, sql FROM sqlite_temp_schema").fetchall():
                    if (text or "").startswith("CREATE VIRTUAL"):
                        fixed.update(re.findall(r"\w+", text.lower()))
                    elif name.lower() not in objects or name.lower() in sql.lower():
                        objects[name.lower()] = None
                        if kind == "table" and not name.startswith("sqlite_"):
                            columns.update((column.lower(), None) for (column,) in database.execute("SELECT name FROM pragma_table_xinfo(?)", [name]))

    def free(names: dict[str, None]) -> list[str]:
        plain = (name for name in names if re.fullmatch(r"(?!sqlite_)[a-z_][a-z0-9_]*", name))
        return [name for name in plain if name not in fixed and not KEYWORD.fullmatch(name) and not TYPE.fullmatch(name)]

    return free(objects), free(columns)


def respelled(script: list[str], spell: Callable[[str], str]) -> list[str]:
    """Passes each name through `spell`, also one in quotes, and a string in a query of the schema."""

    def respell(sql: str) -> str:
        quotes = "\"`['" if READS_SCHEMA.search(sql) else '"`['
        return TOKEN.sub(lambda it: spell(it[0]) if it["word"] else it[0][0] + spell(it[0][1:-1]) + it[0][-1] if it[0][0] in quotes else it[0], sql)

    return [respell(sql) for sql in script]


def renamed(script: list[str], names: dict[str, str]) -> list[str]:
    return respelled(script, lambda name: names.get(name.lower(), name))


def chosen(script: list[str], columns: list[str]) -> list[str]:
    """The columns, beginning with one that depends on the script."""
    first = zlib.crc32("".join(script).encode(errors="replace")) % max(len(columns), 1)
    return columns[first:] + columns[:first]


def recased(script: list[str]) -> list[str]:
    """Writes the uses of each name with a capital, in uppercase and in lowercase, in turn."""
    objects, columns = declared(script)
    turns = {name: itertools.cycle([name.capitalize(), name.upper(), name]) for name in objects + columns}
    return respelled(script, lambda name: next(turns[name.lower()]) if name.lower() in turns else name)


def accented(script: list[str]) -> list[str]:
    """Gives every name a capital outside ASCII. Two columns differ only in the case of that letter."""
    objects, columns = declared(script)
    twins = dict(zip(chosen(script, columns), ["Été", "été"], strict=False))
    return renamed(script, {name: f"Я{name}" for name in objects + columns} | twins)


def answers(script: list[str]) -> list[object]:
    """SQLite's rows for each statement that does not read the schema, or whether it fails."""
    found: list[object] = []
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as database:
        database.text_factory = bytes
        database.execute("PRAGMA foreign_keys = ON")
        for sql in script:
            try:
                rows = database.execute(sql).fetchall()
                found.append(READS_SCHEMA.search(sql) is not None or rows)
            except sqlite3.Error:
                found.append(False)
    return found


def shadowing(script: list[str]) -> list[str]:
    """Names two columns `oid` and `rowid`, unless that changes an answer: where such a column is missing, its name means the rowid."""
    words = {word for sql in script for word in re.findall(r"\w+", sql.lower())}
    unused = [name for name in ROWID[:2] if name not in words]
    columns, expected = chosen(script, declared(script)[1]), answers(script)
    candidates = (renamed(script, dict(zip(columns[first:], unused, strict=False))) for first in (0, 2))
    return next((it for it in candidates if answers(it) == expected), script)


def strict(script: list[str]) -> list[str]:
    """Makes each table STRICT if SQLite accepts that. A column without a type becomes ANY."""

    def make_strict(sql: str) -> str:
        if not re.match(r"(?:\s|--[^\n]*\n)*create\s+(?:temp\w*\s+)?table\b", sql, re.IGNORECASE):
            return sql
        text = sql.rstrip("; \n")
        text += " STRICT" if text.endswith(")") else ", STRICT"
        for _ in range(text.count(",") + 2):
            with contextlib.closing(sqlite3.connect(":memory:")) as database:
                try:
                    database.execute(text)
                    return text
                except sqlite3.Error as error:
                    untyped = re.fullmatch(r"missing datatype for \w+\.(\w+)", str(error))
            if not untyped:
                break
            text = re.sub(rf"([(,]\s*{untyped[1]})\b", r"\1 ANY", text, count=1)
        return sql

    return [make_strict(sql) for sql in script]


VARIANTS: dict[str, Variant] = {variant.__name__: variant for variant in (recased, accented, shadowing, strict)}
