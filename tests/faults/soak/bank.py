"""Clients that transfer money, and what they have been told.

A transfer reads the versions of two accounts, increments them, and records what it has read in the ledger. The commit order is therefore
a serial order exactly if each entry has the versions that its predecessors have left.
"""

import contextlib
import http.client
import itertools
import json
import random
import re
import threading
from collections import Counter

import ferrolite
import harness
from deployment import DATABASE, PASSWORD

ACCOUNTS, OPENING_BALANCE, KEPT_ENTRIES = 200, 1000, 5000
SCHEMA = f"""
    CREATE TABLE account(id INTEGER PRIMARY KEY, balance INT, version INT);
    CREATE TABLE ledger(id INTEGER PRIMARY KEY, token INT UNIQUE, source INT REFERENCES account, source_version INT,
        target INT REFERENCES account, target_version INT, amount INT, note BLOB);
    INSERT INTO account SELECT value, {OPENING_BALANCE}, 0 FROM generate_series(1, {ACCOUNTS})"""
SAYS_UNKNOWN = re.compile("leadership lost|unknown")


class Refused(Exception):
    pass


class Stream:
    """A Hrana stream through the proxy."""

    def __init__(self, connection, path, token):
        self.connection, self.path, self.token, self.baton = connection, path, token, None

    def send(self, request):
        body = json.dumps({"baton": self.baton, "requests": [request]})
        self.connection.request("POST", f"{self.path}/v2/pipeline", body, {"Authorization": f"Bearer {self.token}"})
        response = self.connection.getresponse()
        text = response.read().decode()
        if response.status != 200:
            raise Refused(text)
        answer = json.loads(text)
        self.baton, (result,) = answer["baton"], answer["results"]
        if result["type"] == "error":
            raise Refused(result["error"]["message"])
        return result["response"]

    def execute(self, sql):
        rows = self.send({"type": "execute", "stmt": {"sql": sql}})["result"]["rows"]
        return [[int(it["value"]) for it in row] for row in rows]


class Bank:
    def __init__(self, deployment, token, seed):
        self.deployment, self.token, self.seed = deployment, token, seed
        self.tokens, self.lock, self.has_ended = itertools.count(1), threading.Lock(), threading.Event()
        self.acknowledged, self.unknown, self.anomalies = set(), set(), []
        # The highest acknowledged version of each account, and the successes of each client.
        self.versions, self.successes = Counter(), Counter()
        self.migrations, self.threads = [("0 tables", SCHEMA)], {}
        self.owner = self.connect()

    def connect(self, database=DATABASE):
        url = f"ferrolite://{','.join(self.deployment.addresses)}/{database}"
        return ferrolite.connect(url, user="app", password=PASSWORD, tls_ca=self.deployment.ca, isolation_level=None)

    def migrate(self):
        """Applies the pending migration, and prepares one that replaces a column and an index."""
        harness.wait_for("a migration", lambda: self.owner.migrate(self.migrations) is not None, ignore=(ferrolite.DatabaseError,))
        number = len(self.migrations)
        add = f"ALTER TABLE account ADD COLUMN extra{number} DEFAULT {number}; CREATE INDEX by_source{number} ON ledger(source, amount)"
        drop = f"; ALTER TABLE account DROP COLUMN extra{number - 1}; DROP INDEX by_source{number - 1}"
        self.migrations.append((f"{number} replace", add + drop * (number > 1)))

    def start(self, name, client, *arguments):
        """Runs a generator, which yields whether its last attempt has succeeded."""
        def run():
            try:
                for has_succeeded in client(random.Random(f"{self.seed} {name}"), *arguments):
                    self.successes[name] += has_succeeded
                    if self.has_ended.wait(0.01 if has_succeeded else 0.1):
                        return
            except Exception as error:  # noqa: BLE001
                self.anomalies.append(f"{name}: {error!r}")

        self.threads[name] = threading.Thread(target=run, daemon=True)
        self.threads[name].start()

    def open(self):
        for number in range(2):
            self.start(f"ordinary writer {number}", self.native_writer, False)
            self.start(f"concurrent writer {number}", self.native_writer, True)
        self.start("ordinary writer at the proxy", self.proxied_writer, f"/{DATABASE}")
        self.start("concurrent writer at the proxy", self.proxied_writer, f"/{DATABASE}/concurrent")
        self.start("auditor", self.auditor)
        self.start("cleaner", self.cleaner)

    def close(self):
        self.has_ended.set()
        for name, thread in self.threads.items():
            thread.join(harness.TIMEOUT_S)
            assert not thread.is_alive(), f"the {name} hangs"

    def await_transfers(self, count):
        goal = len(self.acknowledged) + count
        harness.wait_for(f"{count} transfers", lambda: len(self.acknowledged) >= goal or self.anomalies)

    def await_all_clients(self):
        before = self.successes.copy()
        for name in self.threads:
            harness.wait_for(f"the {name}", lambda name=name: self.successes[name] > before[name] + 1 or self.anomalies)

    def transfer(self, execute, choice, earlier):
        """Runs a transfer's statements. Returns its token and the new versions, which must follow those acknowledged `earlier`."""
        token, amount, versions = next(self.tokens), choice.randrange(1, 50), {}
        for account, change in zip(choice.sample(range(1, ACCOUNTS + 1), 2), (-amount, amount), strict=True):
            ((balance, version),) = execute(f"SELECT balance, version FROM account WHERE id = {account}")
            assert version >= earlier[account], f"stale read: version {version} of account {account} after {earlier[account]}"
            execute(f"UPDATE account SET balance = {balance + change}, version = {version + 1} WHERE id = {account}")
            versions[account] = version + 1
        read = ", ".join(f"{account}, {version - 1}" for account, version in versions.items())
        execute(f"INSERT INTO ledger VALUES (NULL, {token}, {read}, {amount}, randomblob(400))")
        return token, versions

    def known_versions(self):
        with self.lock:
            return self.versions.copy()

    def acknowledge(self, token, versions):
        with self.lock:
            self.acknowledged.add(token)
            self.versions |= versions

    def native_writer(self, choice, is_concurrent):
        db, attempts = self.connect(), []

        def attempt(db):
            attempts.append(self.transfer(lambda sql: db.execute(sql).fetchall(), choice, earlier))

        while True:
            earlier, has_succeeded = self.known_versions(), False
            attempts.clear()
            try:
                db.transact(attempt, concurrent=is_concurrent)
                self.acknowledge(*attempts[-1])
                has_succeeded = True
            except ferrolite.OutcomeUnknownError:
                self.unknown.add(attempts[-1][0])
            except ferrolite.OperationalError:
                db.rollback()
            yield has_succeeded

    def proxied_writer(self, choice, path):
        connection = http.client.HTTPConnection(self.deployment.proxy_address, timeout=harness.TIMEOUT_S)
        while True:
            stream, earlier, sent, has_succeeded = Stream(connection, path, self.token), self.known_versions(), None, False
            try:
                stream.execute("BEGIN IMMEDIATE")
                sent = self.transfer(stream.execute, choice, earlier)
                stream.execute("COMMIT")
                self.acknowledge(*sent)
                has_succeeded = True
            except Refused as error:
                if sent and SAYS_UNKNOWN.search(str(error)):
                    self.unknown.add(sent[0])
            with contextlib.suppress(Refused):
                stream.send({"type": "close"})
            yield has_succeeded

    def auditor(self, _):
        db = self.connect()
        while True:
            earlier = sum(self.known_versions().values())
            try:
                money, versions = db.execute("SELECT sum(balance), sum(version) FROM account").fetchone()
            except ferrolite.OperationalError:
                yield False
                continue
            assert money == ACCOUNTS * OPENING_BALANCE and versions >= earlier, (money, versions, earlier)
            yield True

    def cleaner(self, _):
        """Keeps the database's size level."""
        db = self.connect()
        while True:
            try:
                db.execute(f"DELETE FROM ledger WHERE id < (SELECT id FROM ledger ORDER BY id DESC LIMIT 1 OFFSET {KEPT_ENTRIES})")
                self.has_ended.wait(0.5)
                yield True
            except (ferrolite.OperationalError, ferrolite.OutcomeUnknownError):
                yield False
