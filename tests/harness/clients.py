"""One SQL session by each of the three protocols, behind the same interface."""

import abc
import http.client
import json
import struct
from typing import Any

import protocol

QUERY_SQL = 9
PATIENCE_S = 300.0


class Refused(Exception):
    """The server has answered with an error."""


class Client(abc.ABC):
    """A session on one database."""

    @abc.abstractmethod
    def run(self, *statements: str) -> None:
        """Runs statements in order on one session, and discards their rows."""

    @abc.abstractmethod
    def number(self, sql: str) -> int:
        """The first value of a query, which is an integer."""


class Dqlite(Client):
    """dqlite's protocol."""

    def __init__(self, address: str, database: str) -> None:
        self.connection = protocol.Connection(address, PATIENCE_S)
        self.connection.open(database)

    def run(self, *statements: str) -> None:
        try:
            for sql in statements:
                self.connection.run(sql)
        except protocol.Failure as failure:
            raise Refused(str(failure)) from None

    def number(self, sql: str) -> int:
        try:
            _, body = self.connection.call(QUERY_SQL, bytes(8) + protocol.text(sql))
        except protocol.Failure as failure:
            raise Refused(str(failure)) from None
        # The last word ends the result, and the one before it is the last value.
        return int(struct.unpack_from("<q", body, len(body) - 16)[0])


class Http(Client):
    """What the two HTTP APIs share."""

    def __init__(self, address: str, database: str) -> None:
        self.connection = http.client.HTTPConnection(address, timeout=PATIENCE_S)
        self.database = database

    def post(self, path: str, body: Any) -> Any:
        try:
            self.connection.request("POST", f"/{self.database}{path}", json.dumps(body), {"Content-Type": "application/json"})
            answer = self.connection.getresponse()
            text = answer.read().decode()
        finally:
            self.connection.close()
        if answer.status != 200:
            raise Refused(f"{answer.status} {text}")
        return json.loads(text)


class Rqlite(Http):
    """rqlite's API."""

    def results(self, statements: list[str]) -> list[Any]:
        results: list[Any] = self.post("/db/request", statements)["results"]
        for result in results:
            if "error" in result:
                raise Refused(result["error"])
        return results

    def run(self, *statements: str) -> None:
        self.results(list(statements))

    def number(self, sql: str) -> int:
        return int(self.results([sql])[0]["values"][0][0])


class Hrana(Http):
    """libSQL's API."""

    def results(self, statements: list[str]) -> list[Any]:
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in statements]
        results: list[Any] = self.post("/v2/pipeline", {"requests": [*requests, {"type": "close"}]})["results"]
        for result in results:
            if result["type"] == "error":
                raise Refused(result["error"]["message"])
        return results

    def run(self, *statements: str) -> None:
        self.results(list(statements))

    def number(self, sql: str) -> int:
        return int(self.results([sql])[0]["response"]["result"]["rows"][0][0]["value"])


PROTOCOLS = (Dqlite, Rqlite, Hrana)
