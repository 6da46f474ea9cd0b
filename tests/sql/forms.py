"""The forms in which `run` repeats every SQL case.

Stock SQLite runs the same transformed statements as the node, so a transformation need not preserve a case's results.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass

import sessions

TOKEN = re.compile(
    r"""--[^\n]*|/\*.*?\*/|[xX]?'(?:[^']|'')*'|"(?:[^"]|"")*"|`(?:[^`]|``)*`|\[[^\]]*\]"""
    r"|[?:@$]\w*|\.?\d[\w.]*|(?P<word>[^\W\d][\w$]*)",
    re.DOTALL,
)
CREATE = re.compile(r"^((?:\s|--[^\n]*\n)*create\s+)(?=(?:table|view|trigger)\b(?!\s+(?:if not exists\s+)?\w+\.))", re.IGNORECASE)
SCHEMA_TABLES = {"sqlite_schema": "sqlite_temp_schema", "sqlite_master": "sqlite_temp_master"}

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
# Programs that quote every name do not quote types.
TYPE = re.compile(
    r"any|(big|small|tiny|medium)?int[28]?|integer|big|unsigned|n?(var)?char|character|varying|text|[bc]lob|real|double"
    r"|precision|float|numeric|decimal|bool|boolean|date|datetime|time|timestamp",
    re.IGNORECASE,
)


def unchanged(sql: str) -> str:
    return sql


def temporary(sql: str) -> str:
    """Makes new tables, views and triggers temporary unless their names are qualified, and reads the temporary schema table."""
    sql = CREATE.sub(r"\1TEMP ", sql)
    return TOKEN.sub(lambda token: SCHEMA_TABLES.get(token[0].lower(), token[0]), sql)


def quoted(sql: str) -> str:
    """Puts every name in double quotes: those of tables, columns, aliases, indexes, collations and functions."""
    previous = ""

    def quote(token: re.Match[str]) -> str:
        nonlocal previous
        word, before = token["word"], previous
        previous = token[0].lower()
        if not word or KEYWORD.fullmatch(word) or TYPE.fullmatch(word) or before in ("without", "pragma"):
            return token[0]
        return f'"{word}"'

    return TOKEN.sub(quote, sql)


@dataclass(frozen=True)
class Form:
    """A transformation of each statement, the statements that precede each case, and the protocol."""

    name: str
    transform: Callable[[str], str] = unchanged
    prelude: tuple[str, ...] = ()
    protocol: sessions.Protocol = sessions.DQLITE


FORMS = {
    form.name: form
    for form in (
        Form("plain"),
        Form("temporary", temporary),
        Form("quoted", quoted),
        # SQLite ignores this PRAGMA.
        Form("unoptimized", prelude=("PRAGMA ferrolite_optimizer = OFF",)),
        Form("hrana", protocol=sessions.HRANA),
        Form("rqlite", protocol=sessions.RQLITE),
    )
}
