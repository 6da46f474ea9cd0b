"""The copies of the database that the change feed and an embedded replica keep."""

import contextlib
import json
import math
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import threading
from collections import Counter
from pathlib import Path

from bank import ACCOUNTS, OPENING_BALANCE
from deployment import DATABASE

COLUMNS = {"account": ("id", "balance", "version"), "ledger": ("id", "token", "source", "source_version", "target", "target_version", "amount")}


def content_of(file):
    """All of an SQLite file, which must be intact."""
    with contextlib.closing(sqlite3.connect(file)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)], file
        return list(db.iterdump())


def rows_of(file):
    with contextlib.closing(sqlite3.connect(file)) as db:
        return {table: {row[0]: row for row in db.execute(f"SELECT {', '.join(names)} FROM {table}")} for table, names in COLUMNS.items()}


class Feed:
    """Applies the changes, and replays the ledger in commit order."""

    def __init__(self, deployment, anomalies):
        deployment.run("changes", DATABASE, "--until-now")
        self.process = deployment.spawn("feed", "changes", DATABASE, "--format", "json", "--from", "first")
        self.rows, self.anomalies, self.position = {table: {} for table in COLUMNS}, anomalies, (0, 0)
        self.committed, self.versions, self.changes = set(), Counter(), Counter()
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        for line in self.process.stdout:
            event = json.loads(line)
            index, number = re.fullmatch(r"(\d+)@[^-]+(?:-(\d+))?", event["position"]).groups()
            position = int(index), int(number) if number else math.inf
            # A reconnect may repeat changes.
            if position > self.position:
                self.position = position
                self.apply(event)
        self.anomalies.append("the feed has ended")

    def apply(self, event):
        if event["op"] == "replaced":
            self.anomalies.append(f"the feed has a gap: {event}")
        if event["op"] == "drop" and event["name"] in self.rows:
            self.rows[event["name"]].clear()
        if (table := event.get("table")) not in self.rows or event["op"] not in ("insert", "update", "delete"):
            return
        if event["op"] == "delete":
            self.rows[table].pop(event["before"]["id"], None)
            return
        row = event["after"]
        self.rows[table][row["id"]] = tuple(row[name] for name in COLUMNS[table])
        if table == "ledger":
            self.replay(row)

    def replay(self, entry):
        for side, sign in ("source", -1), ("target", 1):
            account = entry[side]
            if entry[f"{side}_version"] != self.versions[account]:
                self.anomalies.append(f"not serial: transfer {entry['token']} follows version {self.versions[account]} of account {account}")
            self.versions[account] += 1
            self.changes[account] += sign * entry["amount"]
        self.committed.add(entry["token"])

    def replayed_accounts(self):
        return {it: (it, OPENING_BALANCE + self.changes[it], self.versions[it]) for it in range(1, ACCOUNTS + 1)}


class Replica:
    def __init__(self, deployment, token, name):
        self.file = deployment.folder / f"{name}.db"
        adapter = Path(__file__).resolve().parents[2] / "clients/http/replica.py"
        environment = {**os.environ, "PYTHONPATH": f"{os.environ['FERROLITE_CACHE']}/http-packages"}
        command = [sys.executable, "-B", adapter, self.file, f"http://{deployment.proxy_address}/{DATABASE}", token]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)
        deployment.stack.callback(self.process.wait)
        deployment.stack.callback(self.process.kill)
        opening = json.loads(self.process.stdout.readline())
        assert "error" not in opening, opening

    def call(self, sql=""):
        """Runs a query, or syncs."""
        print(sql, file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def follow(self, _, bank):
        while True:
            earlier = sum(bank.known_versions().values())
            has_synced = "error" not in self.call()
            if has_synced:
                ((money, versions),) = self.call("SELECT sum(balance), sum(version) FROM account")["rows"]
                assert money == ACCOUNTS * OPENING_BALANCE and versions >= earlier, (money, versions, earlier)
            bank.has_ended.wait(0.3)
            yield has_synced

    def content(self):
        assert "error" not in (outcome := self.call()), outcome
        copy = self.file.with_suffix(".copy")
        for suffix in "", "-wal":
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(f"{self.file}{suffix}", f"{copy}{suffix}")
        return content_of(copy)
