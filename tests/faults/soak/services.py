"""Clients that an appliance or a host of tenants has beside the bank: a live query, an exclusive job, and the migration of many databases."""

import json

import ferrolite
import harness
from bank import ACCOUNTS, OPENING_BALANCE

TENANTS = [f"shop_{number}" for number in range(12)]


class Services:
    def __init__(self, bank):
        self.bank, self.deployment = bank, bank.deployment
        self.migrations, self.steps = self.deployment.folder / "migrations", 0
        self.migrations.mkdir()
        self.add_step("CREATE TABLE step(number INT)")
        for tenant in TENANTS:
            self.deployment.run("create", tenant)
        self.deployment.run("shell", "jobs", "CREATE TABLE turn(id INTEGER PRIMARY KEY, token INT)")
        bank.start("watcher", self.watcher)
        bank.start("migrator", self.migrator)
        for number in range(2):
            bank.start(f"worker {number}", self.worker)

    def add_step(self, sql):
        self.steps += 1
        (self.migrations / f"{self.steps:04}_step.sql").write_text(sql)

    def watcher(self, _):
        """One watch outlasts all faults and migrations. It shows only consistent states, in their order."""
        seen = 0
        with self.bank.connect().watch("SELECT sum(balance), sum(version) FROM account") as watch:
            while True:
                try:
                    ((money, versions),) = watch.next(timeout=1)
                except TimeoutError:
                    yield False
                    continue
                assert money == ACCOUNTS * OPENING_BALANCE and versions > seen, (money, versions, seen)
                seen = versions
                yield True

    def worker(self, _):
        db = self.bank.connect("jobs")

        def job(lease):
            for _ in range(3):
                with db:
                    db.execute("BEGIN IMMEDIATE")
                    db.execute("INSERT INTO turn(token) VALUES (?)", (lease.token,))
                    lease.fence(db)
                lease.sleep(0.1)

        while True:
            try:
                db.run_exclusive("turns", job)
                # The other worker gets its turn.
                self.bank.has_ended.wait(1)
                yield True
            except (ferrolite.OperationalError, ferrolite.OutcomeUnknownError):
                db.rollback()
                yield False

    def migrator(self, _):
        """Adds a step whenever all tenants have the last one."""
        while True:
            if has_succeeded := self.migrate():
                self.add_step(f"INSERT INTO step VALUES ({self.steps + 1})")
                self.bank.has_ended.wait(2)
            yield has_succeeded

    def migrate(self):
        try:
            self.deployment.run("migrate", self.migrations, "--databases", "shop_*")
        except ChildProcessError:
            return False
        return True

    def check(self, checks):
        tokens = [token for (token,) in self.bank.connect("jobs").execute("SELECT token FROM turn ORDER BY id")]
        checks.true(f"none of {len(set(tokens))} holders of the job has written after its successor", len(set(tokens)) > 1 and tokens == sorted(tokens))
        harness.wait_for("the last migration", self.migrate)
        applied = [json.loads(self.deployment.run("shell", it, "SELECT json_group_array(number) FROM step")) for it in TENANTS]
        checks.true(f"each tenant has each of {self.steps} steps once", applied == [list(range(2, self.steps + 1))] * len(TENANTS))
