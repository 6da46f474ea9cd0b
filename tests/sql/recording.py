"""Recordings of stock SQLite's answers to the SQL cases, which `sql/tests/sql/recorded_cases.rs` replays on the engine.

`recorded/NAME.jsonl` belongs to `NAME.sql` and has one JSON object per line: first the CRC-32 of `NAME.sql` and the version of SQLite,
then each case, followed by its statements.
"""

import json
import sqlite3
import zlib
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Real:
    """A REAL rounded to 14 significant digits. It is never equal to a value of another type."""

    digits: str

    @classmethod
    def of(cls, number: float) -> "Real":
        return cls(f"{number:.14g}")

    def __repr__(self) -> str:
        return f"{self.digits} real"


Value = int | Real | str | bytes | None


@dataclass(frozen=True)
class Answer:
    """SQLite's answer to one statement."""

    sql: str
    names: list[str]
    # The declared types.
    types: list[str | None]
    # None if the rows describe the engine and are not compared.
    rows: list[tuple[Value, ...]] | None
    error: str | None
    is_ordered: bool


@dataclass(frozen=True)
class Case:
    """A case with the forms that its `differs` and `accepts` marks apply to, or the reason why it has no answers."""

    name: str
    skipped: str | None = None
    differs: list[str] = field(default_factory=list)
    accepts: list[str] = field(default_factory=list)
    answers: list[Answer] = field(default_factory=list)


def encode(value: Value) -> object:
    """Converts a value to JSON. Only NULL, integers and valid UTF-8 text are written without a type tag."""
    if isinstance(value, Real):
        return {"real": value.digits}
    if isinstance(value, bytes):
        return {"blob": value.hex()}
    if isinstance(value, str) and any("\udc80" <= character <= "\udcff" for character in value):
        return {"invalid_text": value.encode(errors="surrogateescape").hex()}
    return value


def render(source: Path, cases: list[Case]) -> str:
    """Returns the recording of one file of cases. Members that are empty or false are omitted."""
    lines: list[dict[str, object]] = [{"source_crc32": zlib.crc32(source.read_bytes()), "sqlite": sqlite3.sqlite_version}]
    for case in cases:
        lines.append({"case": case.name, "skipped": case.skipped, "differs": case.differs, "accepts": case.accepts})
        for answer in case.answers:
            rows = [[encode(value) for value in row] for row in answer.rows or []]
            ordered = answer.is_ordered and bool(rows)
            # The column names are the first row, unless there are no rows.
            result = {"rows": [answer.names, *rows]} if rows else {"names": answer.rows is not None and answer.names}
            types = answer.types if any(answer.types) else None
            lines.append({"sql": answer.sql, "error": answer.error, "any_rows": answer.rows is None, "ordered": ordered, **result, "types": types})
    members = ({key: value for key, value in line.items() if value} for line in lines)
    return "".join(json.dumps(line, ensure_ascii=False, separators=(",", ":")) + "\n" for line in members)


def path_of(source: Path) -> Path:
    return source.parent / "recorded" / f"{source.stem}.jsonl"


def write(recordings: dict[str, list[Case]]) -> None:
    """Writes the recording of each file."""
    for file, cases in recordings.items():
        path = path_of(Path(file))
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(render(Path(file), cases).encode())


def verify(recordings: dict[str, list[Case]]) -> bool:
    """Returns whether the stored recordings are current, and prints the totals in files."""
    failed = 0
    for file, cases in recordings.items():
        path = path_of(Path(file))
        if not path.exists() or path.read_bytes() != render(Path(file), cases).encode():
            print(f"{path} does not match the answers of SQLite {sqlite3.sqlite_version}; run tests/sql/run --record")
            failed += 1
    print(f"{len(recordings) - failed} passed, {failed} failed")
    return failed == 0
