"""The forms in which `run` repeats every SQL case.

Stock SQLite runs the same transformed statements as the node, so a transformation need not preserve a case's results.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass

import sessions
from renamings import KEYWORD, TOKEN, TYPE, VARIANTS, Variant

CREATE = re.compile(r"^((?:\s|--[^\n]*\n)*create\s+)(?=(?:table|view|trigger)\b(?!\s+(?:if not exists\s+)?\w+\.))", re.IGNORECASE)
SCHEMA_TABLES = {"sqlite_schema": "sqlite_temp_schema", "sqlite_master": "sqlite_temp_master"}


def each(transform: Callable[[str], str]) -> Variant:
    return lambda script: [transform(sql) for sql in script]


def temporary(sql: str) -> str:
    """Makes new tables, views and triggers temporary unless their names are qualified, and reads the temporary schema table."""
    sql = CREATE.sub(r"\1TEMP ", sql)
    return TOKEN.sub(lambda token: SCHEMA_TABLES.get(token[0].lower(), token[0]), sql)


def quoted(sql: str) -> str:
    """Puts every name in double quotes: those of tables, columns, aliases, indexes, collations and functions, but not types."""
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
    """A transformation of the statements, the statements that precede each case, and the protocol."""

    name: str
    transform: Variant = list
    prelude: tuple[str, ...] = ()
    protocol: sessions.Protocol = sessions.DQLITE

    @property
    def is_replayed(self) -> bool:
        """Whether `cargo test` runs the recorded cases in this form."""
        return self.protocol is sessions.DQLITE and self.name not in VARIANTS


FORMS = {
    form.name: form
    for form in (
        Form("plain"),
        Form("temporary", each(temporary)),
        Form("quoted", each(quoted)),
        *(Form(name, variant) for name, variant in VARIANTS.items()),
        # SQLite ignores this PRAGMA.
        Form("unoptimized", prelude=("PRAGMA ferrolite_optimizer = OFF",)),
        # These protocols refuse foreign key actions that the client has not asked for.
        Form("hrana", prelude=("PRAGMA foreign_keys = ON",), protocol=sessions.HRANA),
        Form("rqlite", prelude=("PRAGMA foreign_keys = ON",), protocol=sessions.RQLITE),
    )
}
