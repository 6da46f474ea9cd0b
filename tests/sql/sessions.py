"""Runs a script on a node by each protocol, and tells what each protocol shows of the declared types."""

import base64
import contextlib
import http.client
import json
import re
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import protocol
from recording import Real, Value

# Detects a hang. A debug build on a busy machine can need more than 30 seconds for the largest statements.
PATIENCE_S = 300.0
QUERY_SQL, ROWS = 9, 7
MORE, LAST = 0xEEEE_EEEE_EEEE_EEEE, 0xFFFF_FFFF_FFFF_FFFF
# The types of values in dqlite's protocol. It has the last three for columns that are declared as a time or a boolean.
FLOAT, TEXT, BLOB, NULL, UNIX_TIME, ISO_8601, BOOLEAN = 2, 3, 4, 5, 9, 10, 11

COMMENT = re.compile(r"^(\s*(--[^\n]*\n|/\*.*?\*/))+", re.DOTALL)
READS = re.compile(r"^\s*(select|values|with|pragma|explain)\b", re.IGNORECASE)
RETURNS = re.compile(r"\breturning\b", re.IGNORECASE)
NOT_IN_ONE_REQUEST = "disallowed pragma|cannot outlast its request|lasts for one request only|first statement of the request"


class Unsuitable(Exception):
    """The protocol cannot run this script."""


@dataclass
class Result:
    """The answer to one statement. An error that begins with `!!` is a failure of the connection."""

    names: list[str] = field(default_factory=list)
    types: list = field(default_factory=list)
    rows: list[tuple[Value, ...]] = field(default_factory=list)
    error: str | None = None

    def __str__(self) -> str:
        return self.error or f"{self.names} {self.types} {self.rows[:8]}"


def has_rows(sql: str) -> bool:
    return bool(READS.match(COMMENT.sub("", sql)) or RETURNS.search(sql))


def dqlite_value(kind: int, rest: bytes) -> tuple[Value, int]:
    """Returns the value at the start of `rest`, and its length."""
    if kind in (TEXT, ISO_8601):
        end = rest.index(b"\0")
        return rest[:end].decode(errors="surrogateescape"), end + 1 + -(end + 1) % 8
    if kind == BLOB:
        (length,) = struct.unpack_from("<Q", rest)
        return bytes(rest[8 : 8 + length]), 8 + length + -length % 8
    if kind == FLOAT:
        return Real.of(struct.unpack_from("<d", rest)[0]), 8
    return None if kind == NULL else struct.unpack_from("<q", rest)[0], 8


def dqlite_query(connection: protocol.Connection, sql: str) -> Result:
    """The type of a column is the set of its values' special types."""
    answer, body = connection.call(QUERY_SQL, bytes(8) + protocol.text(sql))
    result = Result()
    while answer == ROWS:
        columns, at = struct.unpack_from("<Q", body)[0], 8
        result.names, result.types = [], result.types or [set() for _ in range(columns)]
        for _ in range(columns):
            end = body.index(b"\0", at) + 1
            result.names.append(body[at : end - 1].decode())
            at = end + -(end - at) % 8
        header = (columns + 1) // 2
        header += -header % 8
        while (word := struct.unpack_from("<Q", body, at)[0]) not in (MORE, LAST):
            kinds = [body[at + column // 2] >> (4 * (column % 2)) & 15 for column in range(columns)]
            at += header
            row = []
            for kind, special in zip(kinds, result.types, strict=True):
                value, length = dqlite_value(kind, body[at:])
                special |= {kind} & {UNIX_TIME, ISO_8601, BOOLEAN}
                row.append(value)
                at += length
            result.rows.append(tuple(row))
        if word == LAST:
            break
        words, answer = struct.unpack("<IB3x", connection.receive(8))
        body = connection.receive(words * 8)
    return result


def by_dqlite(address: str, database: str, script: list[str]) -> Iterator[Result]:
    connection = None
    for sql in script:
        try:
            if connection is None:
                connection = protocol.Connection(address, PATIENCE_S)
                connection.open(database)
            if has_rows(sql):
                yield dqlite_query(connection, sql)
            else:
                connection.run(sql)
                yield Result()
        except protocol.Failure as error:
            yield Result(error=str(error))
        except (OSError, struct.error) as error:
            connection = None
            yield Result(error=f"!! {error!r}")
    if connection:
        connection.close()


def dqlite_shows(shown: set[int], declared: str | None, values: list[Value]) -> bool:
    times = {int: UNIX_TIME, str: ISO_8601}
    special = {"DATETIME": times, "DATE": times, "TIMESTAMP": times, "BOOLEAN": {int: BOOLEAN}}.get((declared or "").upper(), {})
    # A value that a client could not convert back keeps its storage class.
    converted = [value for value in values if (value in (0, 1) if BOOLEAN in special.values() else value != "")]
    return shown == {special[type(value)] for value in converted if type(value) in special}


def post(address: str, path: str, body: object) -> dict:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE_S)) as connection:
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read()
    if response.status != http.HTTPStatus.OK:
        raise OSError(f"{response.status} {text[:200]!r}")
    return json.loads(text)


def hrana_value(value: dict) -> Value:
    match value["type"]:
        case "integer":
            return int(value["value"])
        case "float":
            return Real.of(float(value["value"]))
        case "blob":
            return base64.b64decode(value["base64"] + "==")
    return value.get("value")


def by_hrana(address: str, database: str, script: list[str]) -> Iterator[Result]:
    requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in script]
    for answer in post(address, f"/{database}/v2/pipeline", {"requests": [*requests, {"type": "close"}]})["results"][:-1]:
        if answer["type"] == "error":
            yield Result(error=answer["error"]["message"])
            continue
        result = answer["response"]["result"]
        names, types = ([column[key] for column in result["cols"]] for key in ("name", "decltype"))
        yield Result(names, types, [tuple(map(hrana_value, row)) for row in result["rows"]])


def hrana_shows(shown: str | None, declared: str | None, _values: list[Value]) -> bool:
    return shown == declared


def rqlite_result(result: dict) -> Result:
    return Result(result.get("columns", []), result.get("types", []), result.get("values", []), result.get("error"))


def by_rqlite(address: str, database: str, script: list[str]) -> Iterator[Result]:
    """A session lasts for one request. The API rejects some requests as a whole; see docs/reference/http.md."""
    response = post(address, f"/{database}/db/request", script)
    if re.search(NOT_IN_ONE_REQUEST, response.get("error", "")):
        raise Unsuitable
    yield from map(rqlite_result, response["results"])


def rqlite_shows(shown: str, declared: str | None, values: list[Value]) -> bool:
    """Without a declared type, rqlite shows the type of the value in the first row, which may be any row."""
    names = {int: "integer", Real: "real", float: "real", str: "text", bytes: "blob"}
    return shown == declared.lower() if declared else shown in {names.get(type(value), "") for value in values or [None]}


@dataclass(frozen=True)
class Protocol:
    run: Callable[[str, str, list[str]], Iterator[Result]]
    # Whether a column's type is shown correctly, given its declared type and its values.
    shows: Callable[..., bool]
    # Whether values keep their types. rqlite's API writes blobs as text, and converts times and booleans.
    has_exact_values: bool = True

    def has_types_of(self, given: Result, wanted: Result) -> bool:
        columns = enumerate(zip(given.types, wanted.types, strict=True))
        return all(self.shows(shown, declared, [row[nth] for row in wanted.rows]) for nth, (shown, declared) in columns)


DQLITE = Protocol(by_dqlite, dqlite_shows)
HRANA = Protocol(by_hrana, hrana_shows)
RQLITE = Protocol(by_rqlite, rqlite_shows, has_exact_values=False)
