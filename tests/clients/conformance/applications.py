"""The clients as the failure matrix sees them, and the applications that use them.

An application is a generator. It yields once, at the point where the failure strikes, and raises Failure for the error that its
user would see. If it has ignored errors, it returns the number of its writes that succeeded.
"""

import contextlib
import json
import subprocess
from pathlib import Path

HERE = Path(__file__).parent
DESCRIPTIONS = json.loads((HERE / "clients.json").read_text())
ENDLESS_WRITE = "INSERT INTO parent WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT i FROM n WHERE i < 0"


class Failure(Exception):
    def __init__(self, report):
        super().__init__(" ".join(report["error"].split()))
        self.outcome = report["outcome"]


class Client:
    def __init__(self, description, is_concurrent=False):
        self.name, self.protocol, self.traits = description["name"], description["protocol"], description["traits"]
        self.begin = next((it for it in description["methods"] if it in ("transaction", "deferred")), None)
        # pyrqlite cannot select a database.
        self.database = "default" if self.name == "pyrqlite" else self.name
        self.option = ("?concurrent" if self.protocol == "dqlite" else "/concurrent") if is_concurrent else ""
        self.servers = []
        command = [HERE / "adapters/start", description["runtime"], self.name]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def call(self, method, *texts, cancel=None):
        statements = [{"sql": sql, "kind": "read" if sql.startswith("SELECT") else "write"} for sql in texts]
        request = {"connection": 0, "servers": self.servers, "database": self.database + self.option, "method": method, "statements": statements, "cancel": cancel}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"the adapter of {self.name} has exited"
        if (report := json.loads(line))["outcome"] != "ok":
            raise Failure(report)

    def succeeds(self, *arguments, **options):
        with contextlib.suppress(Failure):
            self.call(*arguments, **options)
            return True
        return False


def statement(client, sql):
    yield
    client.call("statement", *sql)


def script(client, sql):
    yield
    client.call("sequence", *sql)


def interactive(rest):
    """Makes an application of the part of a transaction that follows its first statement."""

    def application(client, sql):
        if not client.begin:
            yield
            return client.call("batch", *sql)
        try:
            client.call(client.begin)
            client.call("step", sql[0])
            return (yield from rest(client, sql[1:]))
        except Failure:
            client.succeeds("rollback")
            raise

    application.__name__ = rest.__name__
    return application


def steps(client, sql):
    for text in sql:
        client.call("step", text)


@interactive
def transaction(client, sql):
    steps(client, sql)
    yield
    client.call("commit")


@interactive
def repeated_commit(client, sql):
    steps(client, sql)
    yield
    try:
        client.call("commit")
    except Failure:
        if not (client.succeeds("commit") or client.succeeds("commit")):
            raise


@interactive
def ignored_errors(client, sql):
    yield
    succeeded = sum(client.succeeds("step", text) for text in sql * 3)
    client.call("commit")
    return 1 + succeeded


@interactive
def shared_connection(client, sql):
    """Another task gets the error, or is cancelled in a write."""
    steps(client, sql)
    yield
    if "cancels" in client.traits:
        client.succeeds("shared", ENDLESS_WRITE, cancel={"milliseconds": 100})
    client.succeeds("shared", "SELECT 'other'")
    client.call("commit")


def retried(application):
    """Repeats an application, on the same connection, after every error that says "no effect"."""

    def retrying(client, sql):
        attempt = application(client, sql)
        for remaining in reversed(range(3)):
            try:
                return (yield from attempt)
            except Failure as failure:
                if failure.outcome != "failed" or not remaining:
                    raise
            attempt = filter(None, application(client, sql))

    retrying.__name__ = f"retried_{application.__name__}"
    return retrying
