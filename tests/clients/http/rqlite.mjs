// Checks of a server through rqlite's client for JavaScript, unmodified from npm.
//
//     node rqlite.mjs SERVERS CLUSTER [OPTION…]
//
// CLUSTER is the program that starts (with those options) and kills them. Prints as checks.py does. Its packages are found from the folder that it is in.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";

import rqlite from "rqlite-js";

const { BackupApiClient, DataApiClient, StatusApiClient } = rqlite;
const [, , list, cluster, ...options] = process.argv;
const servers = list.split(",").map((server) => `http://${server}/rqlite-js/`);
const client = new DataApiClient(servers);

/** What a request has done, of which nothing may have failed. */
async function done(answer) {
  const results = await answer;
  assert.equal(results.getFirstError(), undefined);
  return results;
}

const checks = {
  async "statements and values"() {
    await done(client.execute("CREATE TABLE foo(id INTEGER NOT NULL PRIMARY KEY, name TEXT, x)"));
    const added = await done(client.execute(['INSERT INTO foo(name) VALUES("fiona")', ["INSERT INTO foo(name, x) VALUES(?, ?)", "ä'\"", 1.5]]));
    assert.deepEqual(added.getResults().map((result) => result.getLastInsertId()), [1, 2]);
    assert.equal((await done(client.execute("UPDATE foo SET x = 2 WHERE id = 1"))).get(0).getRowsAffected(), 1);
    const found = await done(client.query("SELECT name, x FROM foo ORDER BY id"));
    assert.deepEqual(found.toArray(), [{ name: "fiona", x: 2 }, { name: "ä'\"", x: 1.5 }]);
    const named = await done(client.query([["SELECT name FROM foo WHERE id = :id", { id: 2 }], "SELECT count(*) AS n FROM foo"], { level: "strong" }));
    assert.deepEqual(named.toArray(), [{ name: "ä'\"" }, { n: 2 }]);
  },
  async "errors"() {
    const failed = await client.execute(["INSERT INTO foo(id) VALUES(1)", "INSERT INTO nowhere VALUES(1)"]);
    assert.deepEqual(failed.getResults().map((result) => result.message), ["UNIQUE constraint failed: foo.id", "no such table: nowhere"]);
  },
  async "a transaction is all or nothing"() {
    const failed = await client.execute(["DELETE FROM foo", "INSERT INTO nowhere VALUES(1)"], { transaction: true });
    assert.ok(failed.hasError());
    assert.equal((await done(client.query("SELECT count(*) AS n FROM foo"))).get(0).get("n"), 2);
  },
  async "every node answers"() {
    for (const server of servers) {
      const alone = new DataApiClient(server);
      await done(alone.execute("UPDATE foo SET x = x + 1"));
      // A linearizable read waits until this node has the rows that `none` reads.
      for (const level of ["linearizable", "none", "weak", "strong"]) {
        assert.equal((await done(alone.query("SELECT id FROM foo", { level }))).getResults().length, 2);
      }
    }
  },
  async "status, backup and load"() {
    const status = await new StatusApiClient(servers).status();
    assert.equal(status.body.store.nodes.length, 3);
    const backup = new BackupApiClient(servers);
    const dump = Buffer.concat(await (await backup.backup("sql")).toArray()).toString();
    const copies = servers.map((server) => server.replace("rqlite-js", "rqlite-copy"));
    // What is answered comes as a stream.
    await (await new BackupApiClient(copies).load(dump)).toArray();
    assert.equal((await done(new DataApiClient(copies).query("SELECT count(*) AS n FROM foo"))).get(0).get("n"), 2);
  },
  async "nothing is lost when the leader is killed, and the others go on"() {
    const { body } = await new StatusApiClient(servers).status();
    const number = execFileSync(cluster, ["id", body.store.leader.addr], { encoding: "utf8" }).trim();
    await done(client.execute("CREATE TABLE kept(n INTEGER PRIMARY KEY)"));
    const acknowledged = [];
    let refusals = 0;
    for (let n = 0; acknowledged.length < 200; n++) {
      if (acknowledged.length === 100 && refusals === 0) execFileSync(cluster, ["kill", number]);
      try {
        await done(client.execute([["INSERT INTO kept VALUES (?)", n]]));
        acknowledged.push(n);
      } catch (error) {
        assert.ok(++refusals < 1000, error);
      }
    }
    const kept = new Set((await done(client.query("SELECT n FROM kept"))).toArray().map((row) => row.n));
    assert.deepEqual(acknowledged.filter((n) => !kept.has(n)), []);
    execFileSync(cluster, ["start", number, ...options]);
  },
};
for (const [name, check] of Object.entries(checks)) {
  try {
    await check();
    console.log(`ok - rqlite for js: ${name}`);
  } catch (error) {
    console.log(`not ok - rqlite for js: ${name}: ${String(error?.stack ?? error).replace(/\s+/g, " ").slice(0, 700)}`);
  }
}
console.log("end");
