"""Other spellings of the typed grammar's statements.

SQLite runs the same text as the engine, so a spelling may change what a statement means. It should keep the result independent of the
query plan. The grammar's names tell what they are: `a12` is a table alias, and the first letter of a column is its type.
"""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass

NAME = r"""(?:\w+|"(?:[^"]|"")*"|\[[^\]]*\]|`[^`]*`)"""
TOKEN = re.compile(rf"""'(?:[^']|'')*'|\?\d*|\d+\.\d+|{NAME}(?:\.{NAME})*|->>|->|<>|<=|>=|\|\||\S""")
COLUMN = re.compile(r"id|su|ip|sp|[isrmnj]\d+|oid|rowid|_rowid_")
TABLE = re.compile(r"t\d+|digit")
RELATION = re.compile(r"[tvwc]\d+|digit")
ALIAS = re.compile(r"a\d+")
EXPRESSION_CLAUSES = {"SELECT", "WHERE", "ON", "HAVING", "GROUP", "ORDER", "PARTITION", "RETURNING", "VALUES"}
CLAUSES = EXPRESSION_CLAUSES | {"FROM", "JOIN", "USING", "WITH", "INTO", "SET", "CONFLICT", "LIMIT", "UPDATE"}
AFTER_WHERE = {"GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "RETURNING"}
COMPARISONS = {"=", "<>", "<", "<=", ">", ">=", "IS", "IN", "BETWEEN"}


@dataclass
class Token:
    text: str
    start: int
    end: int
    # The last keyword of CLAUSES, in these parentheses or else in the enclosing ones.
    clause: str
    # The position of the enclosing opening parenthesis.
    parent: int
    # The position of the closing parenthesis for an opening one, and otherwise the token's own.
    last: int

    @property
    def parts(self) -> list[str]:
        return re.findall(NAME, self.text) if self.text[:1] != "'" else []

    @property
    def name(self) -> str:
        """The last part of a qualified name."""
        return unquoted(self.text.rpartition(".")[2])


def unquoted(name: str) -> str:
    return name.strip('"`[]').lower()


class Text:
    """A statement as tokens, between two empty ones."""

    def __init__(self, sql: str) -> None:
        self.sql = sql
        self.tokens = tokens = [Token("", 0, 0, "", 0, 0)]
        clause, parent = "", 0
        for at, match in enumerate(TOKEN.finditer(sql), 1):
            if match[0] in CLAUSES:
                clause = match[0]
            elif match[0] == ")":
                tokens[parent].last = at
                clause, parent = tokens[parent].clause, tokens[parent].parent
            tokens.append(Token(match[0], match.start(), match.end(), clause, parent, at))
            if match[0] == "(":
                parent = at
        tokens[0].last = len(tokens)
        tokens.append(Token("", len(sql), len(sql), "", 0, len(tokens)))

    def __getitem__(self, at: int) -> Token:
        return self.tokens[min(at, len(self.tokens) - 1)]

    def positions(self) -> range:
        return range(1, len(self.tokens) - 1)

    def span(self, first: int, last: int) -> str:
        return self.sql[self[first].start : self[last].end]

    def siblings(self, first: int, until: set[str]) -> Iterator[int]:
        """The tokens from `first` to a keyword or to the end of the enclosing parentheses. An opening parenthesis stands for its group."""
        while self[first].text not in until and self[first].text not in (")", ";", ""):
            yield first
            first = self[first].last + 1

    def end_of(self, first: int, until: set[str]) -> int:
        return max((self[at].last for at in self.siblings(first, until)), default=first - 1)

    def edited(self, edits: list[tuple[int, int, str]]) -> str:
        """Replaces runs of tokens. An edit that overlaps an earlier one is dropped."""
        pieces, done = [], 0
        for first, last, replacement in sorted(edits):
            if self[first].start >= done:
                pieces += [self.sql[done : self[first].start], replacement]
                done = self[last].end
        return "".join(pieces) + self.sql[done:]

    def columns(self) -> list[int]:
        """The column references in expressions."""
        return [
            at
            for at, token in enumerate(self.tokens)
            if COLUMN.fullmatch(token.name) and ("." in token.text or token.clause in EXPRESSION_CLAUSES and self[at - 1].text != "AS")
        ]

    def is_query(self, at: int) -> bool:
        return self[at].text == "(" and self[at + 1].text in ("SELECT", "WITH")

    def sources(self) -> list[int]:
        """The first tokens of the terms `source AS alias` in FROM clauses."""
        starts = (at for at in self.positions() if self[at - 1].text in ("FROM", "JOIN"))
        return [at for at in starts if self[self[at].last + 1].text == "AS" and ALIAS.fullmatch(self[self[at].last + 2].name)]


def some(rng: random.Random, items: list[int]) -> list[int]:
    share = rng.choice([0.15, 0.4, 1])
    return [item for item in items if rng.random() < share]


def parentheses(text: Text, rng: random.Random) -> str:
    spans = [(at, at) for at in text.columns()]
    for at in text.positions():
        token, before = text[at], text[at - 1].text
        if token.clause in EXPRESSION_CLAUSES and token.text == "(" and (before in ("SELECT", "WHERE", "AND", "OR", ",", "=", "<")):
            spans.append((at, token.last))
        elif token.text.isdigit() and token.clause in ("SELECT", "WHERE", "ORDER", "LIMIT"):
            spans.append((at, at))
    if rng.random() < 0.25:
        spans += [(at, text[at].last + 2) for at in text.sources()]
    chosen = [spans[nth] for nth in some(rng, list(range(len(spans))))]
    return text.edited([(first, last, f"({text.span(first, last)})") for first, last in chosen])


def collations(text: Text, rng: random.Random) -> str:
    """No value ends with a space, so RTRIM changes nothing. NOCASE would make DISTINCT and GROUP BY choose among equal texts."""
    edits = []
    for at in some(rng, text.columns()):
        token = text[at]
        is_compared = token.clause in ("WHERE", "ON", "HAVING") and not COMPARISONS.isdisjoint([text[at - 1].text, text[at + 1].text])
        is_number = token.name[0] in "ir" and text[token.parent + 1].text in ("SELECT", "WITH")
        collation = rng.choice(["BINARY", "RTRIM", *["NOCASE"] * 2 * (is_compared or is_number)])
        edits.append((at, at, f"{token.text} COLLATE {collation}"))
    return text.edited(edits)


def quoted_names(text: Text, rng: random.Random) -> str:
    def quote(name: str, may_bracket: bool) -> str:
        if not any(kind.fullmatch(unquoted(name)) for kind in (COLUMN, RELATION, ALIAS)):
            return name
        name = name.strip('"`[]')
        return rng.choice([f'"{name}"', f'"{name}"', f"`{name}`", name.upper(), name, *[f"[{name}]"] * may_bracket])

    names = [at for at in text.positions() if COLUMN.fullmatch(text[at].name) or RELATION.fullmatch(text[at].name) or ALIAS.fullmatch(text[at].name)]
    # A definition stores `a [b]` with backticks, as docs/sql.md says.
    stored = {at for at in names if text[1].text == "CREATE" and (text[at - 1].text == ")" or RELATION.fullmatch(text[at - 1].name))}
    return text.edited([(at, at, ".".join(quote(part, at not in stored) for part in text[at].parts)) for at in some(rng, names)])


def rowids(text: Text, rng: random.Random) -> str:
    tables = {text[at + 2].name for at in text.sources() if TABLE.fullmatch(text[at].name)}
    edits = []
    for at in text.columns():
        qualifier, dot, _ = text[at].text.rpartition(".")
        is_of_table = unquoted(qualifier) in tables or TABLE.fullmatch(unquoted(qualifier))
        if text[at].name == "id" and (is_of_table or not dot and text[at].clause != "ORDER") and rng.random() < 0.7:
            edits.append((at, at, qualifier + dot + rng.choice(["rowid", "oid", "_rowid_", "OID"])))
    return text.edited(edits)


def right_joins(text: Text, rng: random.Random) -> str:
    """Replaces LEFT by RIGHT, and exchanges the tables if they are the first two."""
    sources = text.sources()
    edits = []
    # SQLite returns the current row of a recursive table where a RIGHT JOIN should replace it by NULL. Only that table has no alias.
    for at in some(rng, [at for at in text.positions() if text[at].text == "LEFT" and not RELATION.fullmatch(text[at - 1].name)]):
        left = next((first for first in sources if text[first].last + 3 == at and text[first - 1].text == "FROM"), None)
        end = text[at + 2].last + 2
        edits.append((left, end, f"{text.span(at + 2, end)} RIGHT JOIN {text.span(left, at - 1)}") if left else (at, at, "RIGHT"))
    return text.edited(edits)


def subqueries(text: Text) -> list[int]:
    """The subqueries that are not the definition of a common table expression."""
    return [at for at in text.positions() if text.is_query(at) and text[at - 1].text not in ("AS", "MATERIALIZED")]


def with_relation(text: Text, at: int, name: str, rng: random.Random) -> str:
    """Replaces a subquery by a named relation."""
    is_table = text[at - 1].text in ("FROM", "JOIN") or text[at - 1].text == "IN" and rng.random() < 0.5
    return text.edited([(at, text[at].last, name if is_table else f"(SELECT * FROM {name})")])


def common_table(text: Text, rng: random.Random) -> str:
    if not (found := subqueries(text)):
        return text.sql
    at, name = rng.choice(found), f"c{len(text.sql)}"
    definition = f"{name} AS {rng.choice(['', '', 'MATERIALIZED ', 'NOT MATERIALIZED '])}{text.span(at, text[at].last)}"
    if text[1].text == "CREATE" or rng.random() < 0.25:
        return text.edited([(at, text[at].last, f"(WITH {definition} SELECT * FROM {name})")])
    rest = with_relation(text, at, name, rng)
    if leading := re.match(r"WITH (RECURSIVE )?", rest):
        return f"{leading[0]}{definition}, {rest[leading.end() :]}"
    return f"WITH {definition} {rest}"


def no_table_aliases(text: Text, rng: random.Random) -> str:
    names = [token.name for token in text.tokens]
    edits = []
    for at in some(rng, text.sources()):
        if text[at].text != "(" and names.count(text[at].name) == 1:
            edits.append((at, at + 2, text[at].text))
            uses = (use for use in text.columns() if unquoted(text[use].parts[0]) == text[at + 2].name)
            edits += [(use, use, f"{text[at].text}.{text[use].parts[-1]}") for use in uses]
        else:
            edits.append((text[at].last + 1, text[at].last + 2, text[text[at].last + 2].text))
    return text.edited(edits)


def results(text: Text, select: int) -> Iterator[tuple[int, int, str]]:
    """Yields the position of each aliased result, the position of its AS, and the name that a subquery gives it without the alias."""
    first = select + 1 + (text[select + 1].text == "DISTINCT")
    for at in text.siblings(first, {"FROM"} | AFTER_WHERE):
        if text[at].text == ",":
            first = at + 1
        elif text[at].text == "AS":
            core = [it for it in range(first, at) if text[it].text not in ("(", ")", "COLLATE") and text[it - 1].text != "COLLATE"]
            is_column = len(core) == 1 and COLUMN.fullmatch(text[core[0]].name)
            yield first, at, text[core[0]].parts[-1] if is_column else '"' + text.span(first, at - 1).replace('"', '""') + '"'


def no_column_aliases(text: Text, rng: random.Random) -> str:
    """Removes the aliases of one SELECT. What used them refers to the columns by position or by their new names."""
    if not (selects := [at for at in text.positions() if text[at].text == "SELECT"]):
        return text.sql
    select = rng.choice([*selects, *[at for at in selects if not text[at].parent]])
    group = text[select].parent
    is_first = all(text[at].parent != group for at in selects if at < select)
    if text[group - 1].text in ("AS", "MATERIALIZED"):
        name = text[next(at for at in range(group, -1, -1) if not at or RELATION.fullmatch(text[at].name))].name
        readers = [at for at in text.sources() if text[at].name == name]
    else:
        readers = [group] if text[group - 1].text in ("FROM", "JOIN") else []
    edits, taken = [], set()
    for position, (_, at, new) in enumerate(results(text, select), 1):
        old = text[at + 1].name
        # Later statements use the names of a view. Of two equal names, the second could not be referred to.
        is_needed = text[1].text == "CREATE" and not group or readers and ("?" in new or unquoted(new) in taken)
        if is_first and is_needed and unquoted(new) != old:
            continue
        taken.add(unquoted(new))
        edits.append((at - 1, at + 1, text[at - 1].text))
        for use in (use for use in text.columns() if is_first and text[use].name == old):
            *qualifier, _ = text[use].parts
            query = text[use].parent
            while query and not text.is_query(query):
                query = text[query].parent
            if not qualifier and query == group and text[use].clause == "ORDER" and text[text[use].parent - 1].text != "OVER":
                edits.append((use, use, str(position)))
            elif any(unquoted(qualifier[0]) == text[text[it].last + 2].name if qualifier else text[it].parent == query for it in readers):
                edits.append((use, use, ".".join([*qualifier, new])))
    # The last token of a result is also replaced when its alias is removed.
    renamed = {first: new for first, last, new in edits if first == last}
    return text.edited([(first, last, renamed.get(first, new)) for first, last, new in edits])


# Each spelling with its probability. Those that depend on the exact text of an expression come last.
SPELLINGS = [
    (right_joins, 0.5),
    (rowids, 0.3),
    (common_table, 0.25),
    (no_table_aliases, 0.25),
    (collations, 0.25),
    (parentheses, 0.4),
    (quoted_names, 0.25),
    (no_column_aliases, 0.6),
    (no_column_aliases, 0.4),
]
